// @ts-nocheck
// Volumes, their backups and standby copies, and the recovery of a volume whose node is down.
import { html, Command, ErrorMessage, StatusBadge } from "./view.js";
import { live } from "./live.js";
import { bytes } from "./bytes.js";
import { formatMoment } from "./time.js";
import { Problems, selectProblems } from "./problems.js";
import { canOperate, OperatorsOnly } from "./operation.js";
import { age, byName, detail, Facts, linkTo, Notice, ListPage, Table, useResource } from "./list-page.js";
import { protectionColumns, statesOf, wordFor } from "./volumes.js";
import { RecoveryWindows } from "./recovery-windows.js";
import { BackUp, CancelBackup, CancelRestore, FailOver, SyncStandby, Verify } from "./volume-operations.js";
import { Restore } from "./restore.js";

const keyOf = (volume) => `${volume.id} ${volume.node}`;
const isCurrent = ({ state }) => state !== "old-copy" && state !== "unrecorded";
const isLost = ({ state }) => state === "down";
const isBusy = ({ state }) => state === "restoring" || state === "failover";

const columns = {
  State: (volume) => statesOf(volume).map((word) => html`<${StatusBadge} word=${word} /> `),
  Node: (volume) => volume.mounts ?? html`<a href=${linkTo("machines", volume.hostname ?? volume.node)}>${volume.hostname ?? volume.node}</a>`,
  "Used by": (volume) => isCurrent(volume) && volume.services?.join(", "),
  Slots: (volume) => volume.slots?.join(", "),
  ...protectionColumns,
};

export const VolumesPage = ({ names: [id] }) => (id
  ? html`<${ListPage} title=${id} back=${["volumes", "Volumes"]} clusterWide><${Volume} id=${id} /><//>`
  : html`<${ListPage} title="Volumes" intro="Select a volume to back it up, restore it or fail over." clusterWide><${VolumeList} /><//>`);

function VolumeList() {
  const [volumes, problem] = useResource("v1/volumes");
  const urgency = (volume) => (isCurrent(volume) ? 2 * isLost(volume) + Boolean(volume.protection?.problems) : -1);
  return html`
    <${Table} rows=${volumes?.toSorted((a, b) => urgency(b) - urgency(a) || byName(a.id, b.id))} problem=${problem} keyOf=${keyOf}
      empty="No volumes. A named volume appears here when a service that mounts it starts."
      columns=${{ Volume: ({ id, hostPath }) => html`<a href=${linkTo("volumes", id)}>${id}</a>${hostPath && ` (host directory ${hostPath})`}`, ...columns }} />
    <${SetAside} />
    <section aria-labelledby="state"><h2 id="state">Backups of the cluster's state</h2>
      <${Table} rows=${live.cluster.stateBackups ?? []} keyOf=${(backup) => backup.target}
        empty=${html`The cluster's state has no off-site backup. An admin can add a bucket with <code>gitswarm backup target add</code>.`}
        columns=${{ Target: (backup) => backup.target, "Newest backup": (backup) => age(backup.taken), Problem: (backup) => backup.problem }} />
    </section>`;
}

function Volume({ id }) {
  const problems = live.cluster.problems.filter(({ subject }) => subject === id);
  const [volumes, problem] = useResource("v1/volumes", {}, problems.map(({ kind }) => kind).join());
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  if (!volumes) return html`<${Notice}>Loading…<//>`;
  const copies = volumes.filter((volume) => volume.id === id && isCurrent(volume)); // one per node, if several replicas mount it
  const volume = copies.find(isLost) ?? copies[0] ?? { id };
  return html`
    ${!copies.length && html`<${Notice}>No node has a current copy of this volume.<//>`}
    ${copies.map((copy) => html`<${Summary} key=${keyOf(copy)} volume=${copy} />`)}
    ${problems.map((item) => item.advice && html`<${Recovery} key=${item.id} volume=${volume} problem=${item} />`)}
    <${Problems} problems=${selectProblems(({ subject, advice }) => subject === id && !advice)} of=${id} />
    <${OperatorsOnly} what="Backing up, restoring or failing over" />
    <${Copies} volume=${volume} />
    <${Restores} volume=${volume} />
    <${Backups} volume=${volume} />`;
}

function Summary({ volume }) {
  const { standby, protection } = volume;
  return html`
    <${Facts} of=${Object.fromEntries(Object.entries(columns).map(([name, cell]) => [name, cell(volume)]))} />
    ${volume.upgraded && html`<p class="muted">This volume was ${volume.upgraded}.</p>`}
    ${!isLost(volume) && !isBusy(volume) && html`<div class="line tools">
      ${protection?.wantsBackup && html`<${BackUp} volume=${volume} />`}
      ${protection?.wantsStandby && html`<${SyncStandby} volume=${volume} />`}
      ${standby?.usable && html`<${FailOver} volume=${volume} />`}
    </div>`}`;
}

// Recovery lists the options of `gitswarm status`. Starting with an empty volume deliberately has no button.
function Recovery({ volume, problem }) {
  const action = ({ kind, command, action: next }) => {
    if (next?.kind === "view-node") return html`<a href=${linkTo("machines", next.target)}>View node</a>`;
    if (kind === "failover" && canOperate()) return html`<${FailOver} volume=${volume} lost />`;
    if (next?.kind === "restore" && canOperate()) return html`<${Restore} volume=${volume} id=${next.copy} node=${next.node} replicas=${next.replicas} />`;
    return html`<${Command} text=${command} />`;
  };
  return html`<section class="card lost" aria-label="Recovery of ${volume.id}: ${problem.text}">
    <h2>${volume.id} ${problem.text}</h2>
    <p class="muted">Compare the ages: writes that are newer than the copy you choose are lost.</p>
    <ol class="choices">${problem.advice.options.map((option) => html`
      <li key=${option.kind + option.command}><span>${option.text}</span>${option.command && action(option)}</li>`)}</ol>
  </section>`;
}

const seedDetail = "seed: a loaded backup, masked if the volume has a mask, that other environments start with";

// Copies is the list of `gitswarm volume inspect`, preceded by the recovery windows in it.
function Copies({ volume }) {
  const [copies, problem] = useResource("v1/volumes/copies", { volume: volume.id });
  const state = ({ reachable, defect, verified }) => html`
    <${StatusBadge} word=${reachable && !defect ? "ok" : "unusable"} />${detail([!reachable && "unreachable", defect, verified && "verified"].filter(Boolean).join(", "))}`;
  const action = ({ id, kind, node, reachable }) => {
    if (kind === "live" || kind === "seed" || !reachable) return null;
    if (kind === "standby" && (isLost(volume) || isBusy(volume))) return null; // Recovery offers the failover
    return html`<${Restore} volume=${volume} id=${id} node=${kind === "backup" ? undefined : node} />`;
  };
  return html`<${RecoveryWindows} volume=${volume} copies=${copies} /><section aria-labelledby="copies"><h2 id="copies">Copies</h2>
    <${Table} rows=${copies} problem=${problem} keyOf=${({ id, node }) => `${id} ${node}`} empty="No copy of this volume is known." columns=${{
      Copy: ({ id, kind }) => html`${id}${detail(kind === "seed" ? seedDetail : kind !== id && kind)}`,
      State: state, "Stored on": (copy) => copy.where, Slots: (copy) => copy.replicas,
      Identity: ({ uid, generation, epoch }) => uid && html`${uid.slice(0, 8)}/${generation}${detail(epoch && `epoch ${epoch}`)}`,
      "Data from": (copy) => (copy.complete ? "now" : age(copy.taken)), Size: (copy) => copy.size && bytes(copy.size), Actions: canOperate() && action,
    }} />
  </section>`;
}

// SetAside lists the data of all volumes that nodes keep for a day.
function SetAside() {
  const [copies] = useResource("v1/volumes/aside");
  return copies?.length > 0 && html`<section aria-labelledby="aside"><h2 id="aside">Set aside for a day</h2>
    <${Table} rows=${copies} keyOf=${(copy) => `${copy.volume} ${copy.node} ${copy.id}`} columns=${{
      Volume: (copy) => html`<a href=${linkTo("volumes", copy.volume)}>${copy.volume}</a>`,
      Node: (copy) => copy.hostname, "Data from": (copy) => age(copy.taken), "Set aside": (copy) => age(copy.since),
      Reason: ({ reason }) => (reason === "deleted" ? "deleted, or given up for another copy" : reason),
      Actions: canOperate() && (({ volume, id, node }) => html`<${Restore} name="Bring back" subject=${volume} volume=${{ id: volume }} id=${id} node=${node} />`),
    }} />
  </section>`;
}

function Restores({ volume }) {
  const [all, problem] = useResource("v1/volumes/restores");
  const restores = all?.filter((restore) => restore.volume === volume.id).reverse();
  const stateOf = (restore) => ({ done: "complete", failed: "failed" })[restore.phase] ?? wordFor("restoring", restore);
  const title = restores?.some(({ upgrade }) => upgrade) ? "Upgrades and restores" : "Restores";
  return (problem || restores?.length > 0) && html`<section aria-labelledby="restores"><h2 id="restores">${title} in the last day</h2>
    <${Table} rows=${restores} problem=${problem} columns=${{
      Data: (restore) => html`${restore.upgrade || restore.backup || restore.copy || restore.undo}${detail(restore.at && `as of ${formatMoment(restore.at)}`)}`,
      State: (restore) => html`<${StatusBadge} word=${stateOf(restore)} />${detail(restore.problem ?? restore.step ?? restore.warning)}`,
      Started: (restore) => age(restore.began), Node: (restore) => restore.node, "Started by": (restore) => restore.by,
      Actions: canOperate() && ((restore) => restore.step && html`<${CancelRestore} volume=${volume} upgrade=${restore.upgrade} />`),
    }} />
  </section>`;
}

// outcome shows the state of a backup or a restore drill.
function outcome({ ended, problem, usable = true, note, offsite }) {
  const word = problem ? "failed" : !ended ? "progressing" : usable ? "ok" : "unusable";
  return html`<${StatusBadge} word=${word} />${detail(problem ?? note ?? offsite?.problem)}`;
}

function Backups({ volume }) {
  const [backups, problem] = useResource("v1/volumes/backups", { volume: volume.id });
  const actions = (backup) => (backup.ended
    ? !backup.problem && html`<${Verify} volume=${volume} backup=${backup.id} /><${Restore} volume=${volume} id=${backup.id} />`
    : html`<${CancelBackup} volume=${volume} />`);
  return html`<section aria-labelledby="backups"><h2 id="backups">Backups</h2>
    <${Table} rows=${backups?.toReversed()} problem=${problem}
      empty=${volume.protection?.wantsBackup ? "No backups yet." : html`No backups. Add <code>x-gitswarm.backup</code> to the service that mounts this volume.`}
      columns=${{
        Backup: (backup) => html`${backup.id}${detail(backup.by ? `by ${backup.by}` : "scheduled")}`,
        State: outcome, Taken: (backup) => age(backup.began), Size: (backup) => backup.size && bytes(backup.size),
        "Stored on": (backup) => backup.where, "Restore drill": ({ drill }) => drill && outcome(drill), Actions: canOperate() && actions,
      }} />
  </section>`;
}
