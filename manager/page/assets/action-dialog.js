// What the dialog of an action shows and sends. The first page does not load it.
import { APIError, getJSON } from "./ask.js";
import { approve } from "./actions.js";
import { openDialog } from "./dialog.js";

/** @import { Action } from "./actions.js" */
/** @import { Line, Question, Result } from "./dialog.js" */

/**
 * confirmAction asks whether to perform an action. It refuses if a stack's revisions are no longer those shown.
 * @param {Action} action @param {API.Stack} [shown]
 */
export const confirmAction = (action, shown) => openDialog(questionOf(action, shown));

/**
 * @param {Action} action @param {API.Stack} [shown] @param {API.PlanDescription} [description] Of the action's plan.
 * @returns {Question}
 */
function questionOf(action, shown, description) {
  const { name, danger, command, plan } = action;
  /** @param {Line[]} read @returns {Promise<Result>} */
  const send = async (read) => {
    if (shown) await checkRevisions(shown);
    try {
      const { text, warnings } = await action.send();
      const lines = warnings?.filter((warning) => !read.some((line) => line.text === warning)).map((warning) => asWarning({ text: warning }));
      if (!lines?.length) return { text };
      // The action may make its own button disappear, so new warnings stay in the dialog.
      return { text, next: { title: "Started, with warnings", name, propose: () => ({ lines }) } };
    } catch (problem) {
      const approval = problem instanceof APIError && problem.approval;
      if (!approval || plan) throw problem; // an outdated plan is never swapped for its successor
      return { text: "Nothing was changed.", next: { ...questionOf(approve(approval.plan), undefined, approval), title: `${name} needs approval` } };
    }
  };
  const propose = async () => {
    const lines = plan ? linesOf(description ?? await getJSON(`v1/approvals/${encodeURIComponent(plan)}`)) : await explain(action);
    return { lines, command, send: () => send(lines) };
  };
  return { title: `${name}?`, name, danger, propose };
}

/** @type {(line: Line) => Line} */
const asWarning = (line) => ({ ...line, kind: "warning" });

/** @type {(description: API.PlanDescription) => Line[]} */
const linesOf = ({ stacks }) => stacks?.map(({ text, risks }) => ({ text, items: risks })) ?? [];

/** @type {(action: Action) => Promise<Line[]>} */
async function explain({ confirm = "", check }) {
  const warnings = await check?.().catch((error) => [{ text: `Dry run failed: ${error.message}` }]) ?? [];
  return [{ text: confirm }, ...warnings.map(asWarning)];
}

/**
 * checkRevisions asks the cluster, because the live updates may be late.
 * @param {API.Stack} shown
 */
async function checkRevisions(shown) {
  const current = await getJSON(`v1/stacks/${encodeURIComponent(shown.name)}`);
  if (current.head === shown.head && current.accepted === shown.accepted && current.rollout?.id === shown.rollout?.id) return;
  throw new APIError(409, {
    detail: `nothing was changed: ${shown.name} has had a new commit or rollout since this dialog was opened`, remedy: "review the stack, then try again",
  });
}
