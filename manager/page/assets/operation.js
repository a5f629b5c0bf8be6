// @ts-nocheck
// A button whose request depends on what the cluster says it would do, such as a failover.
import { html, ErrorMessage, useEffect, useRef, useState } from "./view.js";
import { live } from "./live.js";
import { hasRole } from "./roles.js";
import { refresh } from "./list-page.js";

// Users with limited access may operate on the stacks that they see. ListPage hides the rest.
export const canOperate = () => hasRole(live.viewer, "operator", true);

export const OperatorsOnly = ({ what }) => !canOperate() && html`<p class="muted tools">${what} requires the operator role.</p>`;

// Operation calls run, which resolves to a message. With plan, it first asks for confirmation: plan
// resolves to { text, losses, warnings, command }, and run receives the plan that the user confirmed.
export function Operation({ name, subject, role = "operator", danger, plan, run }) {
  const [confirming, setConfirming] = useState(false);
  const [result, setResult] = useState({});
  if (!hasRole(live.viewer, role, true)) return null;
  const execute = async (confirmed) => {
    setResult({ text: "Working…", busy: true });
    setResult(await run(confirmed).then((text) => ({ text }), (problem) => ({ problem })));
    refresh();
  };
  const onClick = () => result.busy || (plan ? setConfirming(true) : execute());
  return html`<div class="operation">
    <button class=${danger ? "danger" : ""} aria-label="${name}: ${subject}" aria-disabled=${result.busy} onClick=${onClick}>${name}</button>
    <span role="status" class="muted">${result.text}</span>
    ${result.problem && html`<${ErrorMessage} problem=${result.problem} />`}
    ${confirming && html`<${Confirmation} ...${{ name, subject, danger, plan }} onConfirm=${execute} onClose=${() => setConfirming(false)} />`}
  </div>`;
}

function Confirmation({ name, subject, danger, plan, onConfirm, onClose }) {
  const dialog = useRef();
  const [planned, setPlanned] = useState(null);
  const [problem, setProblem] = useState(null);
  const [accepted, setAccepted] = useState(false);
  useEffect(() => {
    dialog.current.showModal();
    Promise.resolve(plan()).then(setPlanned, setProblem);
  }, []);
  const lossy = planned?.losses?.length > 0;
  return html`<dialog ref=${dialog} onClose=${onClose} aria-labelledby="question">
    <h2 id="question">${name}: ${subject}</h2>
    <div aria-live="polite">
      ${problem ? html`<${ErrorMessage} problem=${problem} />` : html`<p>${planned ? planned.text : "Checking…"}</p>`}
      ${planned?.losses?.map((text) => html`<p class="loss">${text}</p>`)}
      ${planned?.warnings?.map((text) => html`<p class="wait">${text}</p>`)}
    </div>
    ${planned && html`<p><code>${planned.command}</code></p>`}
    ${lossy && html`<label class="accept"><input type="checkbox" onChange=${(event) => setAccepted(event.target.checked)} />I accept this data loss</label>`}
    <form method="dialog">
      <button autofocus>Cancel</button>
      <button class=${lossy || danger ? "main danger" : "main"} disabled=${!planned || lossy && !accepted} onClick=${() => onConfirm(planned)}>${name}</button>
    </form>
  </dialog>`;
}
