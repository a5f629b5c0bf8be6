// The operations that have a button. Each sends the same request as its CLI command.
import { mutate } from "./ask.js";

/**
 * @typedef {object} Action
 * @property {string} name
 * @property {string} command
 * @property {() => Promise<{ text: string, warnings?: string[] | null }>} send
 * @property {string} [confirm] The question to ask first.
 * @property {() => Promise<import("./dialog.js").Line[]>} [check] What the confirmation warns about.
 * @property {string} [plan] The plan that it approves, whose description takes the place of the question.
 * @property {string} [revisionsOf] The stack whose commits and rollouts determine what it does.
 * @property {boolean} [danger]
 * @property {string} [role] Defaults to operator.
 * @property {boolean} [clusterWide] Not for users who are limited to an environment.
 */
/** @typedef {(target: string) => Action} Builder */

const segment = encodeURIComponent;
const pace = "Each service's update_config determines how many replicas are replaced at a time.";

/** @param {API.Done} dryRun */
const warningsOf = ({ warnings }) => warnings?.map((text) => ({ text })) ?? [];

/** @param {string} target STACK or STACK/SERVICE */
function split(target) {
  const [stack, service] = target.split("/");
  return { stack, body: service ? { services: [service] } : {} };
}

/** @type {Builder} */
export const approve = (plan) => ({
  name: "Approve", command: `gitswarm approve ${plan}`, danger: true, plan,
  send: () => mutate("POST", "v1/approve", { plan }),
});

/** @type {Builder} */
export const retry = (stack) => ({
  name: "Retry", command: `gitswarm retry ${stack}`, revisionsOf: stack,
  confirm: `The latest revision of ${stack} will be rolled out again. ${pace}`,
  send: () => mutate("POST", `v1/stacks/${segment(stack)}/retry`),
});

/** @type {Builder} */
export function promote(target) {
  const { stack, body } = split(target);
  return {
    name: "Promote", command: `gitswarm canary promote ${target}`, revisionsOf: stack,
    confirm: `The canary will end, and the rollout of ${stack} will continue. ${pace}`,
    send: () => mutate("POST", `v1/stacks/${segment(stack)}/promote`, body),
  };
}

/** @type {(stack: string, to?: string) => Action} */
export function rollback(stack, to) {
  /** @param {boolean} [dryRun] */
  const send = (dryRun) => mutate("POST", `v1/stacks/${segment(stack)}/rollback`, { to, dry_run: dryRun });
  return {
    name: "Roll back", command: `gitswarm rollback ${stack}${to ? ` ${to}` : ""}`, danger: true, revisionsOf: stack,
    confirm: `${stack} will be rolled back to ${to ?? "the previous healthy revision"}. ${pace}`,
    check: () => send(true).then(warningsOf),
    send,
  };
}

/** @type {Builder} */
export function restart(target) {
  const { stack, body } = split(target);
  return {
    name: "Restart", command: `gitswarm restart ${target}`,
    confirm: `All containers of ${target} will be replaced. ${pace}`,
    send: () => mutate("POST", `v1/stacks/${segment(stack)}/restart`, body),
  };
}

/** @type {Builder} */
export const updateImages = (stack) => ({
  name: "Update images", command: `gitswarm restart ${stack} --pull`,
  confirm: `${stack} will be redeployed with the latest images for its tags. ${pace}`,
  send: () => mutate("POST", `v1/stacks/${segment(stack)}/redeploy`, { pull: true }),
});

/** @type {(target: string, count: number) => Action} */
export function scale(target, count) {
  const [stack, service] = target.split("/");
  /** @param {boolean} [dryRun] */
  const send = (dryRun) => mutate("POST", `v1/stacks/${segment(stack)}/scale`, { replicas: { [service]: count }, dry_run: dryRun });
  return {
    name: "Scale", command: `gitswarm scale ${target}=${count}`, danger: count === 0,
    confirm: `${target} will be scaled to ${count} replicas. Any extra replicas will be stopped.`,
    check: () => send(true).then(warningsOf),
    send,
  };
}

/** @type {Builder} */
export const stop = (stack) => ({
  name: "Stop", command: `gitswarm stop ${stack}`, danger: true,
  confirm: `All containers of ${stack} will be stopped, and its sites will be down until you start it. Its volumes are kept.`,
  send: () => mutate("POST", `v1/stacks/${segment(stack)}/stop`),
});

/** @type {Builder} */
export const start = (stack) => ({
  name: "Start", command: `gitswarm start ${stack}`,
  send: () => mutate("POST", `v1/stacks/${segment(stack)}/start`),
});

/** @type {Builder} */
export const suspend = (stack) => ({
  name: "Suspend", command: `gitswarm stack suspend ${stack}`,
  send: () => mutate("POST", `v1/stacks/${segment(stack)}/suspend`, {}),
});

/** @type {Builder} */
export const resume = (stack) => ({
  name: "Resume", command: `gitswarm stack resume ${stack}`,
  send: () => mutate("POST", `v1/stacks/${segment(stack)}/resume`),
});

const builders = new Map(Object.entries({ approve, retry, promote, rollback, restart, "update-images": updateImages, stop, start, suspend, resume }));

/**
 * actionFor returns the operation that the API suggests, unless that is a page to view or is unknown here.
 * @param {{ kind: string, target?: string }} [suggested]
 */
export const actionFor = (suggested) => suggested && builders.get(suggested.kind)?.(suggested.target ?? "");
