// @ts-nocheck
// The operations on a volume. Those that lose data say which data before they run.
import { html } from "./view.js";
import { mutate } from "./ask.js";
import { ago, formatMoment } from "./time.js";
import { Operation } from "./operation.js";

const post = (path, body) => mutate("POST", `v1/volumes/${path}`, body);
const textOf = (response) => response.text;
const silent = () => ""; // the page shows the progress
const writesSince = (at) => `Everything written after ${formatMoment(at)} (${ago(at)}) will be lost.`;

// BackUp asks first, because a file backup stops the service.
export const BackUp = ({ volume }) => html`<${Operation} name="Back up now" subject=${volume.id}
  plan=${() => ({
    text: "A database dump runs while the service keeps serving. A backup of the volume's files stops the service until it has finished.",
    command: `gitswarm volume backup ${volume.id}`,
  })}
  run=${() => post("backups", { volume: volume.id }).then((backup) => `Started backup ${backup.id}.`)} />`;

export const CancelBackup = ({ volume }) => html`<${Operation} name="Cancel backup" subject=${volume.id}
  run=${() => post("backups/cancel", { volume: volume.id }).then(textOf)} />`;

export const Verify = ({ volume, backup }) => html`<${Operation} name="Verify" subject=${backup}
  run=${() => post("backups/verify", { volume: volume.id, backup }).then(silent)} />`;

export const SyncStandby = ({ volume }) => html`<${Operation} name="Sync standby" subject=${volume.id}
  run=${() => post("sync", { volume: volume.id, node: volume.node }).then(textOf)} />`;

export function FailOver({ volume, lost }) {
  const request = { volume: volume.id, node: volume.node };
  const plan = async () => {
    const planned = await post("failover", { ...request, dryRun: true });
    return { ...planned, losses: planned.lossless ? [] : [writesSince(planned.taken)], command: `gitswarm volume failover ${volume.id}` };
  };
  // If the user confirmed that nothing is lost, the request must fail if that has changed in the meantime.
  const run = ({ lossless }) => post("failover", { ...request, lossless }).then(silent);
  return html`<${Operation} name=${lost ? "Fail over" : "Switch over"} subject=${volume.id} danger=${lost} plan=${plan} run=${run} />`;
}

const copyNames = {
  volume: "The current data", backup: "Another backup", window: "The continuous backup", standby: "The standby copy",
  moved: "The copy that a move left", aside: "Data that was set aside",
};

function describeNewer({ kind, node, taken, reachable }) {
  const copy = `${copyNames[kind] ?? "An unrecorded copy"} ${node ? `on ${node}` : "off-site"}`;
  if (kind === "volume") return `${copy} is set aside for a day${reachable ? "" : " if that node returns"}.`;
  return `${copy} ${taken ? `is newer (${ago(taken)})` : "may be newer"}${reachable ? "" : ", but unreachable"}.`;
}

// Restore brings back the copy with an ID, or the data from before a change. The node is needed if several have such a copy.
export function Restore({ volume, id, node, replicas, before }) {
  const request = { volume: volume.id, copy: id, copy_node: node, replicas, before };
  const plan = async () => {
    const { backup, copy, node: to, newer, note, point } = await post("restores/plan", request);
    const source = copy ? `${copyNames[copy.kind] ?? "An unrecorded copy"} on ${copy.hostname}` : `Backup ${backup.id}`;
    const others = newer.filter(({ kind }) => !before || kind === "volume").map(describeNewer);
    return {
      text: `${source} will replace the data of ${volume.id} on ${to}, and its services will restart.`,
      losses: [writesSince(copy?.taken ?? backup.began)],
      warnings: [note, copy?.window?.damage, copy?.window?.warning, ...point?.notes ?? [], ...others].filter(Boolean),
      command: `gitswarm volume restore ${volume.id} ${before ? `--before ${before}` : id}${replicas ? ` --replica ${replicas}` : ""}`,
      shown: { copy: copy?.id ?? backup.id, at: before ? undefined : point?.time }, // a window's newest moment moves on
    };
  };
  const run = ({ shown }) => post("restores", { ...request, ...shown }).then(() => (before ? `Restoring to before ${before}.` : ""));
  return html`<${Operation} name=${before ? "Restore to before this change" : "Restore"} subject=${before ?? id} danger plan=${plan} run=${run} />`;
}

export function Undo({ copy: { volume, node, hostname, id } }) {
  const plan = async () => ({
    text: `The data that ${hostname} set aside becomes ${volume}. Its services will restart, and any current data is set aside for a day.`,
    losses: [], warnings: [], command: `gitswarm volume restore ${volume} ${id}`,
  });
  return html`<${Operation} name="Bring back" subject=${volume} danger plan=${plan} run=${() => post("undo", { volume, node, id }).then(silent)} />`;
}

export const CancelRestore = ({ volume, upgrade }) => html`<${Operation} name=${upgrade ? "Cancel upgrade" : "Cancel restore"} subject=${volume.id}
  run=${() => post("restores/cancel", { volume: volume.id }).then(textOf)} />`;
