// A stack's history of changes, and events.
import { html, ErrorMessage, useState, StatusBadge } from "./view.js";
import { ago, formatDateTime, shortRevision } from "./time.js";
import { useQuery } from "./answer.js";
import { ActionButton } from "./act.js";
import { rollback } from "./actions.js";
import { Commit, PullRequest } from "./links.js";
import { Diff } from "./diff.js";
import { Events } from "./events.js";
import { attribution } from "./stacks.js";

/** @typedef {Pick<API.Stack, "name" | "source">} Stack */

const pageSize = 50; // the API's default

/** @param {API.HistoryEntry} entry */
const nameOf = (entry) => entry.change ?? `r-${entry.id}`;

/** @param {API.HistoryEntry} entry */
const describe = ({ kind, by, summary }) => `${kind}${by ? ` by ${by}` : ""}${summary ? `: ${summary}` : ""}`;

/** @param {string} id */
const changeLink = (id) => html`<a href="#/changes/${id}">${id}</a>`;

/** @param {unknown} text */
const note = (text) => html`<br /><span class="muted">${text}</span>`;

/** @param {{ stack: Stack, changed: unknown }} props */
export function History({ stack, changed }) {
  const [before, setBefore] = useState("");
  const [entries, problem] = useQuery(`v1/stacks/${encodeURIComponent(stack.name)}/history`, { before }, changed);
  const oldest = entries?.length === pageSize && entries.at(-1)?.change;
  return html`
    <section aria-labelledby="history"><h2 id="history">History</h2>
      ${problem && html`<${ErrorMessage} problem=${problem} />`}
      ${entries && html`<ol class="history">${entries.map((entry) => html`<${Entry} key=${nameOf(entry)} stack=${stack} entry=${entry} />`)}</ol>`}
      ${entries?.length === 0 && html`<p class="muted">${before ? "No older changes." : "No changes yet."}</p>`}
      ${before && html`<button onClick=${() => setBefore("")}>Show newest changes</button>`}
      ${oldest && html`<button onClick=${() => setBefore(oldest)}>Show older changes</button>`}
    </section>
    <${Events} stack=${stack.name} />`;
}

/** @param {{ stack: Stack, entry: API.HistoryEntry }} props */
export function Entry({ stack, entry }) {
  const [open, setOpen] = useState(false);
  const revision = shortRevision(entry.revision), at = entry.over ?? entry.began;
  const reason = entry.why ?? entry.evidence;
  return html`<li>
    <${StatusBadge} word=${entry.change ? entry.outcome : entry.phase} />
    <div>
      ${entry.change ? changeLink(entry.change) : nameOf(entry)} <${Commit} stack=${stack} revision=${entry.revision} />
      ${" "}${entry.change ? describe(entry) : attribution(entry)} <${PullRequest} stack=${stack} subject=${entry.subject} />
      ${entry.removes && note("Removes the stack.")}
      ${reason && note(reason)}
      ${entry.supersededBy && note(html`Superseded by ${changeLink(entry.supersededBy)}.`)}
      ${entry.approvedBy && [`Plan ${entry.plan} was approved by ${entry.approvedBy}.`, ...entry.risks ?? []].map(note)}
    </div>
    <div class="help">
      ${entry.rollback === "available" && html`<${ActionButton} action=${rollback(stack.name, nameOf(entry))} name="Roll back to this" />`}
      ${entry.rollback === "current" && html`<span class="muted">Current version</span>`}
      ${entry.rollback === "expired" ? html`<span class="muted">Too old to roll back to</span>` : entry.id > 0 && html`
        <button class="plain" aria-expanded=${open} aria-label="View changes in ${revision}" onClick=${() => setOpen(!open)}>View changes</button>`}
    </div>
    <time class="muted" datetime=${at} title=${formatDateTime(at)}>${ago(entry.over) || "now"}</time>
    ${entry.preStart?.map((run) => html`<details class="diff" key=${run.task} open=${run.failed}>
      <summary class=${run.failed ? "bad" : "muted"}>${run.step} on ${run.hostname}: ${run.message}</summary>
      <pre class="lines" tabindex="0">${run.output ?? "No output."}</pre>
    </details>`)}
    ${open && html`<div class="diff"><${Diff} stack=${stack.name} rollout=${entry} /></div>`}
  </li>`;
}
