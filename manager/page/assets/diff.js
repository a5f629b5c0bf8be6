// What a rollout changed, key by key, as `gitswarm history --diff` says it.
import { html, Missing } from "./view.js";
import { short } from "./time.js";
import { useAnswer } from "./answer.js";

export function Diff({ stack, rollout }) {
  const [diff, problem] = useAnswer(`v1/stacks/${encodeURIComponent(stack)}/history/${rollout.id}/diff`, {}, rollout.revision);
  if (problem) return html`<${Missing} problem=${problem} />`;
  if (!diff) return html`<p class="muted">Asking…</p>`;
  return html`<p class="muted" role="status">${against(diff)}</p>${diff.parts.map((part) => html`<${Part} key=${part.kind + part.name} ...${part} />`)}`;
}

function against(diff) {
  if (diff.missing) return `Nothing can be compared: ${diff.missing}.`;
  if (!diff.against) return "Nothing was healthy before it.";
  const before = html`<code>${short(diff.against)}</code>, the last healthy one before it.`;
  return diff.parts.length ? html`Against ${before}` : html`Nothing differs from ${before}`;
}

const Part = ({ kind, name, verb, keys }) => html`
  <h3><span class="muted">${kind}</span> ${name} <span class="muted">${verb}</span></h3>
  ${keys.length > 0 && html`<table>
    <thead><tr><th>Key</th><th>Old</th><th>New</th></tr></thead>
    <tbody>${keys.map((each) => html`<tr key=${each.key}>
      <th scope="row">${each.key}</th>
      ${each.old === each.new ? html`<td colspan="2" class="muted">changed ${each.new}</td>` : html`
        <td class=${each.old ? "bad" : "muted"}>${each.old ?? "(not set)"}</td>
        <td class="new ${each.new ? "good" : "muted"}">${each.new ?? "(not set)"}</td>`}
    </tr>`)}</tbody>
  </table>`}`;
