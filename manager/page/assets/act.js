// The button of an action, with a confirmation dialog if it stops containers.
import { html, useEffect, useRef, useState } from "./view.js";
import { live } from "./live.js";
import { hasRole } from "./roles.js";

/** @import { Action, Warning } from "./actions.js" */

/**
 * showCommand displays the CLI command next to the button, because a tooltip requires a mouse.
 * @param {{ action?: Action, name?: string, main?: boolean, showCommand?: boolean }} props
 */
export function ActionButton({ action, name, main, showCommand }) {
  const [confirming, setConfirming] = useState(false);
  const [result, setResult] = useState({ text: "", bad: false });
  if (!action || !hasRole(live.viewer, action.role ?? "operator", !action.clusterWide)) return null;
  const execute = async () => {
    setConfirming(false);
    setResult({ text: "…", bad: false });
    setResult(await action.send().then(
      ({ text }) => ({ text, bad: false }),
      ({ message, remedy }) => ({ text: remedy ? `${message} → ${remedy}` : message, bad: true }),
    ));
  };
  return html`<span class="act">
    <button class="${main ? "main" : ""} ${action.danger ? "danger" : ""}" onClick=${() => (action.confirm ? setConfirming(true) : execute())} title=${action.command}>${name ?? action.name}</button>
    ${showCommand && html`<code>${action.command}</code>`}
    <span role="status" class=${result.bad ? "bad" : "muted"}>${result.text}</span>
    ${confirming && html`<${ConfirmDialog} action=${action} onConfirm=${execute} onCancel=${() => setConfirming(false)} />`}
  </span>`;
}

/** @param {{ action: Action, onConfirm: () => void, onCancel: () => void }} props */
function ConfirmDialog({ action, onConfirm, onCancel }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const [warnings, setWarnings] = useState(/** @type {Warning[] | null} */ (action.check ? null : [])); // null until the check completes
  useEffect(() => {
    dialog.current?.showModal();
    action.check?.().then(setWarnings, (error) => setWarnings([{ text: `Dry run failed: ${error.message}` }]));
  }, []);
  return html`<dialog ref=${dialog} onClose=${onCancel} aria-labelledby="question">
    <h2 id="question">${action.name}?</h2>
    <p>${action.confirm}</p>
    ${warnings?.map(({ text, replicas }) => html`<p class="wait">${text}</p>${replicas && html`<ul>${replicas.map((item) => html`<li>${item}</li>`)}</ul>`}`)}
    <p><code>${action.command}</code></p>
    <form method="dialog"><button>Cancel</button><button type="button" class="main ${action.danger ? "danger" : ""}" disabled=${!warnings} onClick=${onConfirm}>${action.name}</button></form>
  </dialog>`;
}
