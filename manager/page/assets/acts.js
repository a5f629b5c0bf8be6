// A stack's actions: the one that is useful now, and a menu of the others with their CLI commands.
import { html, useEffect, useRef, useState } from "./view.js";
import { live } from "./live.js";
import { ActionButton } from "./act.js";
import { actionFor, scale } from "./actions.js";
import { sitesOf } from "./links.js";
import { linkFor, logsPath } from "./paths.js";
import { hasRole } from "./roles.js";

// Older clusters do not say which actions apply, and refuse those that do not.
const everyAction = ["start", "retry", "resume", "restart", "update-images", "scale", "suspend", "rollback", "stop"];

/** @param {{ stack: API.Stack }} props */
export const StackActions = ({ stack }) => html`<div class="help actions">
  <${NextAction} key=${stack.next?.kind} stack=${stack} />
  ${hasRole(live.viewer, "operator", true) && html`<${Menu} stack=${stack} />`}
</div>`;

/**
 * NextAction offers what the stack needs. If it needs nothing that the user may do, it leads to the site or the logs.
 * @param {{ stack: API.Stack }} props
 */
function NextAction({ stack }) {
  const next = hasRole(live.viewer, "operator", true) || !actionFor(stack.next) ? stack.next : undefined;
  /** @param {string} path @param {string} text */
  const link = (path, text) => location.hash !== `#/${path}` && html`<a class="action main" href="#/${path}">${text}</a>`;
  if (next?.kind === "approve") return link(`stacks/${encodeURIComponent(stack.name)}/changes`, "Review and approve");
  const action = actionFor(next), page = next && linkFor(next), [site] = sitesOf(stack);
  if (action) return html`<${ActionButton} main action=${action} />`;
  if (page) return link(...page);
  if (site && !stack.stopped) return html`<a class="action main" href=${site} rel="noreferrer" target="_blank">Open site</a>`;
  return link(logsPath(stack.name), "View logs");
}

/** @param {{ stack: API.Stack }} props */
function Menu({ stack }) {
  const menu = useRef(/** @type {HTMLDetailsElement | null} */ (null));
  useEffect(() => {
    const controller = new AbortController(), { signal } = controller;
    const dismiss = () => { if (menu.current && !document.querySelector("dialog")) menu.current.open = false; };
    addEventListener("pointerdown", (event) => event.composedPath().some((item) => item === menu.current) || dismiss(), { signal });
    addEventListener("keydown", (event) => event.key === "Escape" && dismiss(), { signal });
    return () => controller.abort();
  }, []);
  const kinds = (stack.actions ?? everyAction).filter((kind) => kind !== stack.next?.kind);
  const items = kinds.map((kind) => {
    if (kind === "scale") return html`<${Scale} key=${kind} stack=${stack} />`;
    const action = actionFor({ kind, target: stack.name });
    return action && html`<li key=${kind}><${ActionButton} action=${action} /><code>${action.command}</code></li>`;
  });
  return items.length > 0 && html`<details class="acts" ref=${menu}><summary>Actions</summary><ul>${items}</ul></details>`;
}

/**
 * Scale preselects no service, because any guess could be the database.
 * @param {{ stack: API.Stack }} props
 */
function Scale({ stack }) {
  const services = stack.services?.filter((service) => service.mode === "replicated" && !service.starts) ?? [];
  const [id, setId] = useState("");
  const [typed, setTyped] = useState(/** @type {string | null} */ (null));
  const service = services.find((item) => item.id === id), count = typed ?? String(service?.replicas.of);
  const action = /^\d+$/.test(count) && scale(id, Number(count));
  /** @param {{ target: HTMLSelectElement }} event */
  const select = ({ target }) => { setId(target.value); setTyped(null); };
  /** @param {{ target: HTMLInputElement }} event */
  const type = ({ target }) => setTyped(target.value);
  return html`<li class="scale">
    <select aria-label="Service to scale" value=${id} onChange=${select}>
      <option value="">Scale a service…</option>
      ${services.map((item) => html`<option value=${item.id}>${item.id.split("/")[1]}</option>`)}
    </select>
    ${service && html`<input type="number" aria-label="Replicas" min="0" max="10000" value=${count} onInput=${type} />`}
    ${service && action && html`<${ActionButton} action=${action} /><code>${action.command}</code>`}
  </li>`;
}
