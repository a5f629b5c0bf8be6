// The button that restores a copy of a volume. Its dialog shows the cluster's description, like `volume restore --dry-run`.
import { html } from "./view.js";
import { APIError, mutate } from "./ask.js";
import { Operation } from "./operation.js";

/** @param {API.VolumeRestoreBody} request */
const planOf = (request) => mutate("POST", "v1/volumes/restores/plan", request, { zone: Intl.DateTimeFormat().resolvedOptions().timeZone });

/**
 * @param {API.RestorePlan} shown @param {API.RestorePlan} current
 * @returns {string | undefined} What the user has not confirmed.
 */
function difference(shown, current) {
  if (current.node !== shown.node || current.replaces !== shown.replaces) return `the data or the node of ${current.volume} has changed`;
  return current.warnings?.find((text) => !shown.warnings?.includes(text));
}

/**
 * Restore brings back the copy with an ID, or the data from before a change. The node is needed if several have such a copy.
 * @param {{ volume: { id: string }, id?: string, node?: string, replicas?: string, before?: string, name?: string, subject?: string }} props
 */
export function Restore({ volume, id, node, replicas, before, name = before ? "Restore to before this change" : "Restore", subject = before ?? id }) {
  const request = { volume: volume.id, copy: id, copy_node: node, replicas, before };
  const command = `gitswarm volume restore ${volume.id} ${before ? `--before ${before}` : id}${replicas ? ` --replica ${replicas}` : ""}`;
  const plan = async () => {
    const shown = await planOf(request);
    if (shown.next?.length) throw new APIError(409, { detail: `the replicas of ${volume.id} are restored one at a time`, remedy: `run ${command}` });
    return { lines: shown.description ?? [], command, shown };
  };
  /** @param {{ shown: API.RestorePlan }} confirmed */
  const run = async ({ shown }) => {
    const exact = { ...request, copy: shown.copy?.id ?? shown.backup.id, at: before ? undefined : shown.point?.time }; // a window's newest moment moves on
    const changed = difference(shown, await planOf(exact));
    if (changed) throw new APIError(409, { detail: `nothing was changed: ${changed}`, remedy: "open the dialog again to review that" });
    await mutate("POST", "v1/volumes/restores", exact);
    return before ? `Restoring to before ${before}.` : ""; // the page shows the progress
  };
  return html`<${Operation} name=${name} subject=${subject} danger plan=${plan} run=${run} />`;
}
