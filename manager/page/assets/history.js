// A stack's rollout history and events.
import { html, ErrorMessage, useState, StatusBadge } from "./view.js";
import { ago, formatDateTime, shortRevision } from "./time.js";
import { useQuery } from "./answer.js";
import { ActionButton } from "./act.js";
import { Commit, PullRequest } from "./links.js";
import { Diff } from "./diff.js";
import { Events } from "./events.js";
import { attribution } from "./stacks.js";

export function History({ stack, changed }) {
  const [rollouts, problem] = useQuery(`v1/stacks/${encodeURIComponent(stack.name)}/history`, {}, changed);
  return html`
    <section aria-labelledby="rollouts"><h2 id="rollouts">Rollouts</h2>
      ${problem && html`<${ErrorMessage} problem=${problem} />`}
      ${rollouts && html`<ol class="history">${rollouts.map((rollout) => html`<${Entry} key=${rollout.id} stack=${stack} rollout=${rollout} />`)}</ol>`}
      ${rollouts?.length === 0 && html`<p class="muted">No rollouts yet.</p>`}
    </section>
    <${Events} stack=${stack.name} />`;
}

function Entry({ stack, rollout }) {
  const [open, setOpen] = useState(false);
  const revision = shortRevision(rollout.revision), at = rollout.over ?? rollout.began;
  const canRollBack = rollout.phase === "healthy" && rollout.revision !== stack.running;
  const reason = rollout.why ?? rollout.evidence;
  return html`<li>
    <${StatusBadge} word=${rollout.phase} />
    <div><${Commit} stack=${stack} revision=${rollout.revision} /> ${attribution(rollout)} <${PullRequest} stack=${stack} subject=${rollout.subject} />${reason && html`<br /><span class="muted">${reason}</span>`}</div>
    <div class="help">
      ${canRollBack && html`<${ActionButton} command="gitswarm rollback ${stack.name} ${rollout.revision.split(":")[1].slice(0, 7)}" name="Roll back to this" />`}
      <button class="plain" aria-expanded=${open} aria-label="View changes in ${revision}" onClick=${() => setOpen(!open)}>View changes</button>
    </div>
    <time class="muted" datetime=${at} title=${formatDateTime(at)}>${ago(rollout.over) || "now"}</time>
    ${rollout.preStart?.map((run) => html`<details class="diff" key=${run.task} open=${run.failed}>
      <summary class=${run.failed ? "bad" : "muted"}>${run.step} on ${run.hostname}: ${run.message}</summary>
      <pre class="lines" tabindex="0">${run.output ?? "No output."}</pre>
    </details>`)}
    ${open && html`<div class="diff"><${Diff} stack=${stack.name} rollout=${rollout} /></div>`}
  </li>`;
}
