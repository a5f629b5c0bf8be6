// @ts-nocheck
// The stack actions menu. Each action is shown with its CLI equivalent.
import { html, useEffect, useRef, useState } from "./view.js";
import { live } from "./live.js";
import { ActionButton } from "./act.js";
import { hasRole } from "./commands.js";

export function StackActions({ stack }) {
  const menu = useRef();
  useEffect(() => {
    const dismiss = (event) => {
      const outside = event.type === "pointerdown" && !menu.current?.contains(event.target);
      if (menu.current && (outside || event.key === "Escape") && !menu.current.querySelector("dialog")) menu.current.open = false;
    };
    const controller = new AbortController();
    for (const type of ["pointerdown", "keydown"]) addEventListener(type, dismiss, { signal: controller.signal });
    return () => controller.abort();
  }, []);
  if (!hasRole(live.viewer, "operator", true)) return null;
  const command = (verb) => `gitswarm ${verb} ${stack.name}`;
  if (stack.stopped) return html`<div class="help actions"><${ActionButton} key="start" main command=${command("start")} /></div>`;
  const failed = ["rolled-back", "failed", "paused", "build-failed"].includes(stack.sync);
  const commands = [
    command("restart"), `${command("restart")} --pull`, stack.suspended ? command("stack resume") : !stack.detached && command("stack suspend"),
    stack.sync !== "rolled-back" && stack.running && command("rollback"),
  ];
  return html`<div class="help actions">
    ${failed && html`<${ActionButton} key="retry" main command=${command("retry")} />`}
    ${!stack.preview && html`<${ActionButton} key="stop" command=${command("stop")} />`}
    <details class="acts" ref=${menu}>
      <summary>Actions</summary>
      <ul>
        ${commands.filter(Boolean).map((item) => html`<li key=${item}><${ActionButton} command=${item} /><code>${item}</code></li>`)}
        <${Scale} stack=${stack} />
      </ul>
    </details>
  </div>`;
}

// Scale preselects no service, because any guess could be the database.
function Scale({ stack }) {
  const services = stack.services.filter((service) => service.mode === "replicated" && !service.starts);
  const [id, setId] = useState("");
  const [count, setCount] = useState();
  const service = services.find((item) => item.id === id), replicas = count ?? service?.replicas.of ?? "";
  const command = `gitswarm scale ${id}=${replicas}`;
  return services.length > 0 && html`<li class="scale">
    <select aria-label="Service to scale" value=${id} onChange=${(event) => { setId(event.target.value); setCount(); }}>
      <option value="">Scale a service…</option>
      ${services.map((item) => html`<option value=${item.id}>${item.id.split("/")[1]}</option>`)}
    </select>
    ${service && html`
      <input type="number" aria-label="Replicas" min="0" max="10000" value=${replicas} onInput=${(event) => setCount(event.target.value && Number(event.target.value))} />
      <${ActionButton} command=${command} /><code>${command}</code>`}
  </li>`;
}
