// Like actions.js, for nodes, certificates and previews. The first page does not load it.
import { getJSON, mutate } from "./ask.js";

/** @import { Action, Builder } from "./actions.js" */

const segment = encodeURIComponent;

/** @param {string} node @param {API.AvailabilityBody["availability"]} availability */
const setAvailability = (node, availability) => mutate("POST", `v1/nodes/${segment(node)}/availability`, { availability });

/** @param {string} node */
async function drainWarnings(node) {
  const { mustStop, leftBehind, waits } = await getJSON(`v1/nodes/${segment(node)}`);
  return [
    { text: "No other node can run these replicas. They will be down until you activate this node:", items: mustStop },
    { text: "These replicas will move without their data, which remains in these directories on this node:", items: leftBehind },
    { text: "These replicas keep running until the rest of their quorum group is healthy:", items: waits },
  ].filter(({ items }) => items?.length);
}

/** @type {Builder} */
export const drain = (node) => ({
  name: "Drain", command: `gitswarm node drain ${node}`, clusterWide: true, danger: true,
  confirm: `All tasks on ${node} will be moved to other nodes.`,
  check: () => drainWarnings(node),
  send: () => setAvailability(node, "drained"),
});

/** @type {Builder} */
export const pause = (node) => ({
  name: "Pause", command: `gitswarm node pause ${node}`, clusterWide: true,
  send: () => setAvailability(node, "paused"),
});

/** @type {Builder} */
export const activate = (node) => ({
  name: "Activate", command: `gitswarm node activate ${node}`, clusterWide: true,
  send: () => setAvailability(node, "active"),
});

/** @type {Builder} */
export const retryCertificate = (host) => ({
  name: "Retry", command: `gitswarm cert retry ${host}`, clusterWide: true,
  send: () => mutate("POST", "v1/certificates/retry", { hosts: [host] }),
});

// A preview's source is needed if several sources have a preview with its name.
/** @param {string} [source] */
const sourceFlag = (source) => (source ? ` --source ${source}` : "");

/** @type {(name: string, source?: string) => Action} */
export const extendPreview = (name, source) => ({
  name: "Extend", command: `gitswarm preview extend ${name}${sourceFlag(source)}`, role: "ci",
  send: () => mutate("POST", `v1/previews/${segment(name)}/extend`, undefined, { source }),
});

/** @type {(name: string, source?: string) => Action} */
export const resetPreview = (name, source) => ({
  name: "Reset", command: `gitswarm preview reset ${name}${sourceFlag(source)}`, role: "ci", danger: true,
  confirm: `${name} will start again with fresh data. Everything that was entered into it will be lost.`,
  send: () => mutate("POST", `v1/previews/${segment(name)}/reset`, undefined, { source }),
});

/** @type {(name: string, source?: string) => Action} */
export const removePreview = (name, source) => ({
  name: "Remove", command: `gitswarm preview rm ${name}${sourceFlag(source)}`, role: "ci", danger: true,
  confirm: `${name} and all its resources will be removed, including volumes.`,
  send: () => mutate("DELETE", `v1/previews/${segment(name)}`, undefined, { source }),
});
