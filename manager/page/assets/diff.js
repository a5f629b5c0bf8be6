// @ts-nocheck
// The per-key diff of a rollout, like `gitswarm stack history --diff`.
import { html, ErrorMessage } from "./view.js";
import { shortRevision } from "./time.js";
import { useQuery } from "./answer.js";

export function Diff({ stack, rollout }) {
  const [diff, problem] = useQuery(`v1/stacks/${encodeURIComponent(stack)}/history/${rollout.id}/diff`, {}, rollout.revision);
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  if (!diff) return html`<p class="muted">Loading…</p>`;
  return html`<p class="muted" role="status">${baseline(diff)}</p>${diff.parts.map((part) => html`<${Part} key=${part.kind + part.name} ...${part} />`)}`;
}

function baseline(diff) {
  if (diff.missing) return `No diff available: ${diff.missing}.`;
  if (!diff.against) return "No earlier healthy revision to compare with.";
  const before = html`<code>${shortRevision(diff.against)}</code>, the previous healthy revision.`;
  return diff.parts.length ? html`Compared with ${before}` : html`No changes from ${before}`;
}

const Part = ({ kind, name, verb, keys }) => html`
  <h3><span class="muted">${kind}</span> ${name} <span class="muted">${verb}</span></h3>
  ${keys.length > 0 && html`<table>
    <thead><tr><th>Key</th><th>Old</th><th>New</th></tr></thead>
    <tbody>${keys.map((item) => html`<tr key=${item.key}>
      <th scope="row">${item.key}</th>
      ${item.old === item.new ? html`<td colspan="2" class="muted">changed ${item.new}</td>` : html`
        <td class=${item.old ? "bad" : "muted"}>${item.old ?? "(not set)"}</td>
        <td class="new ${item.new ? "good" : "muted"}">${item.new ?? "(not set)"}</td>`}
    </tr>`)}</tbody>
  </table>`}`;
