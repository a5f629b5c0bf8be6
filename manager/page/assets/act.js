// The button of an action, which asks first if the action stops containers.
import { html, useState } from "./view.js";
import { live } from "./live.js";
import { hasRole } from "./roles.js";

/**
 * showCommand displays the CLI command next to the button, because a tooltip requires a mouse.
 * @param {{ action?: import("./actions.js").Action, name?: string, main?: boolean, showCommand?: boolean }} props
 */
export function ActionButton({ action, name, main, showCommand }) {
  const [result, setResult] = useState({ text: "", bad: false });
  if (!action || !hasRole(live.viewer, action.role ?? "operator", !action.clusterWide)) return null;
  const onClick = async () => {
    const asks = action.confirm || action.plan, shown = live.stacks.get(action.revisionsOf ?? "");
    setResult({ text: asks ? "" : "…", bad: false });
    const outcome = asks ? import("./action-dialog.js").then(({ confirmAction }) => confirmAction(action, shown)) : action.send().then(({ text }) => text);
    setResult(await outcome.then(
      (text) => ({ text, bad: false }),
      ({ message, remedy }) => ({ text: remedy ? `${message} → ${remedy}` : message, bad: true }),
    ));
  };
  return html`<span class="act">
    <button class="${main ? "main" : ""} ${action.danger ? "danger" : ""}" onClick=${onClick} title=${action.command}>${name ?? action.name}</button>
    ${showCommand && html`<code>${action.command}</code>`}
    <span role="status" class=${result.bad ? "bad" : "muted"}>${result.text}</span>
  </span>`;
}
