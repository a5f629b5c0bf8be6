// The stack actions menu. Each action is shown with its CLI equivalent.
import { html, useState } from "./view.js";
import { live } from "./live.js";
import { ActionButton } from "./act.js";
import { hasRole } from "./commands.js";

export function StackActions({ stack }) {
  if (!hasRole(live.viewer, "operator")) return null;
  const failed = ["rolled-back", "failed", "paused", "build-failed"].includes(stack.sync);
  const commands = [
    failed && `gitswarm retry ${stack.name}`, !failed && `gitswarm rollback ${stack.name}`,
    `gitswarm restart ${stack.name}`, `gitswarm redeploy ${stack.name} --pull`,
    stack.suspended ? `gitswarm resume ${stack.name}` : `gitswarm suspend ${stack.name}`,
  ];
  return html`<details class="acts">
    <summary>Actions</summary>
    <ul>
      ${commands.filter(Boolean).map((command) => html`<li key=${command}><${ActionButton} command=${command} /><code>${command}</code></li>`)}
      <${Scale} stack=${stack} />
    </ul>
  </details>`;
}

function Scale({ stack }) {
  const services = stack.services.filter((service) => service.mode === "replicated");
  const [id, setId] = useState(services[0]?.id);
  const [count, setCount] = useState();
  const service = services.find((item) => item.id === id);
  if (!service) return null;
  const command = `gitswarm scale ${id}=${count ?? service.replicas.of}`;
  return html`<li>
    <${ActionButton} command=${command} /><code>${command}</code>
    <span class="of"><select aria-label="Service" value=${id} onChange=${(event) => { setId(event.target.value); setCount(); }}>
      ${services.map((item) => html`<option value=${item.id}>${item.id.split("/")[1]}</option>`)}
    </select>
    <input type="number" aria-label="Replicas" min="0" max="10000" value=${count ?? service.replicas.of} onInput=${(event) => setCount(Math.max(0, Math.trunc(event.target.valueAsNumber || 0)))} /></span>
  </li>`;
}
