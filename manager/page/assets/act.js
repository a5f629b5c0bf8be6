// @ts-nocheck
// A button that runs a CLI command, with a confirmation dialog if it stops containers. showCommand
// displays the command next to the button, because a tooltip requires a mouse.
import { html, useEffect, useRef, useState } from "./view.js";
import { live } from "./live.js";
import { mutate, getJSON } from "./ask.js";
import { hasRole, actionFor } from "./commands.js";

export function ActionButton({ command, name, main, showCommand }) {
  const [confirming, setConfirming] = useState(false);
  const [result, setResult] = useState(null);
  const action = actionFor(command);
  if (!action || !hasRole(live.viewer, action.role, action.onStack)) return null;
  const execute = async () => {
    setConfirming(false);
    setResult({ text: "…" });
    try {
      setResult({ text: (await mutate(...action.request))?.text ?? "done" });
    } catch (error) {
      setResult({ text: error.message + (error.remedy ? ` → ${error.remedy}` : ""), bad: true });
    }
  };
  return html`<span class="act">
    <button class="${main ? "main" : ""} ${action.danger ? "danger" : ""}" onClick=${() => (action.confirmText ? setConfirming(true) : execute())} title=${command}>${name ?? action.name}</button>
    ${showCommand && html`<code>${command}</code>`}
    <span role="status" class=${result?.bad ? "bad" : "muted"}>${result?.text}</span>
    ${confirming && html`<${ConfirmDialog} action=${action} command=${command} onConfirm=${execute} onCancel=${() => setConfirming(false)} />`}
  </span>`;
}

function AffectedReplicas({ warning, replicas }) {
  return replicas?.length > 0 && html`<p class="wait">${warning}</p><ul>${replicas.map((item) => html`<li key=${item}>${item}</li>`)}</ul>`;
}

function ConfirmDialog({ action, command, onConfirm, onCancel }) {
  const dialog = useRef();
  const [node, setNode] = useState({});
  const [warnings, setWarnings] = useState(action.dryRun ? null : []); // null until the dry run completes
  useEffect(() => {
    dialog.current.showModal();
    if (action.impactPath) getJSON(action.impactPath).then(setNode, () => {});
    if (action.dryRun) {
      const [method, path, body] = action.request;
      mutate(method, path, { ...body, dry_run: true }).then((response) => setWarnings(response.warnings ?? []), (error) => setWarnings([`Dry run failed: ${error.message}`]));
    }
  }, []);
  return html`<dialog ref=${dialog} onClose=${onCancel} aria-labelledby="question">
    <h2 id="question">${action.name}?</h2>
    <p>${action.confirmText}</p>
    <${AffectedReplicas} warning="No other node can run these replicas. They will be down until you activate this node:" replicas=${node.mustStop} />
    <${AffectedReplicas} warning="These replicas will move without their data, which remains in these directories on this node:" replicas=${node.leftBehind} />
    <${AffectedReplicas} warning="These replicas keep running until the rest of their quorum group is healthy:" replicas=${node.waits} />
    ${warnings?.map((warning) => html`<p class="wait" key=${warning}>${warning}</p>`)}
    <p><code>${command}</code></p>
    <form method="dialog"><button>Cancel</button><button type="button" class="main ${action.danger ? "danger" : ""}" disabled=${!warnings} onClick=${onConfirm}>${action.name}</button></form>
  </dialog>`;
}
