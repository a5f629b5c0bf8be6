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
    lines: [{ text: "A database dump runs while the service keeps serving. A backup of the volume's files stops the service until it has finished." }],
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
    const losses = planned.lossless ? [] : [{ kind: "loss", text: writesSince(planned.taken) }];
    const warnings = planned.warnings?.map((text) => ({ kind: "warning", text })) ?? [];
    return { lossless: planned.lossless, lines: [{ text: planned.text }, ...losses, ...warnings], command: `gitswarm volume failover ${volume.id}` };
  };
  // If the user confirmed that nothing is lost, the request must fail if that has changed in the meantime.
  const run = ({ lossless }) => post("failover", { ...request, lossless }).then(silent);
  return html`<${Operation} name=${lost ? "Fail over" : "Switch over"} subject=${volume.id} danger=${lost} plan=${plan} run=${run} />`;
}

export const CancelRestore = ({ volume, upgrade }) => html`<${Operation} name=${upgrade ? "Cancel upgrade" : "Cancel restore"} subject=${volume.id}
  run=${() => post("restores/cancel", { volume: volume.id }).then(textOf)} />`;
