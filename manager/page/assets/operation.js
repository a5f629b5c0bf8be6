// A button whose request depends on what the cluster says it would do, such as a failover.
import { html, ErrorMessage, useState } from "./view.js";
import { live } from "./live.js";
import { openDialog } from "./dialog.js";
import { hasRole } from "./roles.js";
import { refresh } from "./list-page.js";

// Users with limited access may operate on the stacks that they see. ListPage hides the rest.
export const canOperate = () => hasRole(live.viewer, "operator", true);

/** @param {{ what: string }} props */
export const OperatorsOnly = ({ what }) => !canOperate() && html`<p class="muted tools">${what} requires the operator role.</p>`;

/**
 * @template Plan
 * @typedef {object} OperationProps
 * @property {string} name
 * @property {string} subject
 * @property {string} [role]
 * @property {boolean} [danger]
 * @property {() => Promise<Plan> | Plan} [plan] What the user has to confirm first.
 * @property {(confirmed?: Plan) => Promise<string>} run Resolves to a message.
 */

/** @param {OperationProps<Omit<import("./dialog.js").Proposal, "send">>} props */
export function Operation({ name, subject, role = "operator", danger, plan, run }) {
  const [result, setResult] = useState(/** @type {{ text?: string, problem?: unknown, busy?: boolean }} */ ({}));
  if (!hasRole(live.viewer, role, true)) return null;
  const propose = plan && (async () => {
    const planned = await plan();
    return { ...planned, send: async () => ({ text: await run(planned) }) };
  });
  const onClick = async () => {
    if (result.busy) return;
    setResult({ text: propose ? "" : "Working…", busy: true });
    const outcome = propose ? openDialog({ title: `${name}: ${subject}`, name, danger, propose }) : run();
    setResult(await outcome.then((text) => ({ text }), (problem) => ({ problem })));
    refresh();
  };
  return html`<div class="operation">
    <button class=${danger ? "danger" : ""} aria-label="${name}: ${subject}" aria-disabled=${result.busy} onClick=${onClick}>${name}</button>
    <span role="status" class="muted">${result.text}</span>
    ${result.problem && html`<${ErrorMessage} problem=${result.problem} />`}
  </div>`;
}
