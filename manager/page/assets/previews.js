// Pull request previews, like `gitswarm preview ls`, with the data and the rehearsal that `preview inspect` shows.
import { html, ErrorMessage, StatusBadge } from "./view.js";
import { ago, now, formatDuration } from "./time.js";
import { bytes } from "./bytes.js";
import { Commit, PullRequest } from "./links.js";
import { ActionButton } from "./act.js";
import { extendPreview, removePreview, resetPreview } from "./cluster-actions.js";
import { withQuery } from "./ask.js";
import { usePolling } from "./answer.js";

export function Previews() {
  const [previews, problem] = usePolling("v1/previews");
  /** @param {API.Preview} preview */
  const actionsOf = ({ name, source, rehearses }) => {
    const ambiguous = previews?.some((other) => other.name === name && other.source !== source);
    return (rehearses ? [] : [extendPreview, resetPreview, removePreview]).map((build) => build(name, ambiguous ? source : undefined));
  };
  return html`
    <h1 tabindex="-1">Previews</h1>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${previews?.length === 0 && html`<p class="empty">No previews. Run <code>gitswarm preview apply</code> to deploy a pull request's stacks alongside production.</p>`}
    ${previews?.[0] && html`<table class="previews listed">
      <thead><tr><th>Name</th><th>State</th><th>Revision</th><th>Expires in</th><th>Stacks</th><th>URLs</th><th>Actions</th></tr></thead>
      <tbody>${previews.map((preview) => html`<tr key=${preview.source + preview.name}>
        <th scope="row">${preview.name}</th>
        <td><${StatusBadge} word=${preview.state} />${preview.state === "failed" && html`<br />${preview.why}`}
          <${Data} preview=${preview} />${preview.rehearsal && html`<${Rehearsal} rehearsal=${preview.rehearsal} />`}</td>
        <td><${Commit} stack=${{ preview }} revision=${preview.revision} /><br />
          ${preview.serving && preview.serving !== preview.revision && html`serves <${Commit} stack=${{ preview }} revision=${preview.serving} /><br />`}
          <${PullRequest} stack=${{ preview }} /></td>
        <td data-label="left">${formatDuration(Date.parse(preview.until) - now())}</td>
        <td>${preview.stacks?.map((name) => html`<a href="#/stacks/${encodeURIComponent(name)}">${name}</a> `)}</td>
        <td>${preview.urls?.map((url) => html`<a href=${withQuery("#/previews/open", { source: preview.source, name: preview.name, url })} target="_blank">${url}</a> `)}</td>
        <td>${actionsOf(preview).map((action) => html`<${ActionButton} showCommand action=${action} />`)}</td>
      </tr>`)}</tbody></table>`}`;
}

/** @param {API.PreviewVolume} volume */
function describeVolume({ volume, state, reason, from, taken, size, masked }) {
  switch (state) {
    case "seeded": return `${volume}: backup of ${from} from ${ago(taken)}, ${bytes(size)}, ${masked ? "masked" : "not masked"}`;
    case "loading": return `${volume}: loading its data`;
    case "empty": return reason && `${volume} started empty: ${reason}`;
  }
  return ""; // a failure is the preview's state
}

/** @param {{ preview: API.Preview }} props */
const Data = ({ preview: { data, untrusted, rehearses } }) => [
  rehearses && `Runs the rehearsal of ${rehearses}`,
  untrusted && "No data, because it has run a commit that may come from a fork",
  ...(data ?? []).map(describeVolume),
].map((text) => text && html`<div class="muted">${text}</div>`);

/** @param {{ rehearsal: API.PreviewRehearsal }} props */
function Rehearsal({ rehearsal: { state, summary, rollback, steps, tables, unobserved, checks, why } }) {
  const tone = { rehearsing: "busy", failed: "bad", passed: rollback === "fails" ? "wait" : "good" }[state];
  /** @param {boolean} [failed] */
  const outcome = (failed) => (failed ? "failed" : "succeeded");
  const lines = [
    ...(steps ?? []).map((step) => `${step.service} ${outcome(step.failed)} after ${step.seconds.toFixed(1)} s`),
    ...(tables ?? []).map(({ name, size, change = "locked", readSeconds, writeSeconds }) =>
      `Table ${name} (${bytes(size)}): ${change}, blocked for ${readSeconds.toFixed(1)} s (reads) and ${writeSeconds.toFixed(1)} s (writes)`),
    unobserved && "PostgreSQL was not observed throughout, so locks and rewrites may be missing",
    ...(checks ?? []).map((check) => `The rollback of ${check.service} ${outcome(check.failed)}, judged by ${check.checked?.join(", ")}`),
    why,
  ].filter(Boolean);
  const badge = html`<${StatusBadge} tone=${tone} label=${summary} />`;
  return lines.length ? html`<details><summary>${badge}</summary><ul>${lines.map((line) => html`<li>${line}</li>`)}</ul></details>` : html`<div>${badge}</div>`;
}
