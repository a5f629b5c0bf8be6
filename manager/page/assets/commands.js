// @ts-nocheck
// Maps CLI commands to API requests (actions) and to the pages that show their output (links). Every
// action in the UI corresponds to a CLI command. An older daemon suggests commands by their released names.
const stack = (name, verb, body) => ["POST", `v1/stacks/${encodeURIComponent(name)}/${verb}`, body];
const node = (name, availability) => ["POST", `v1/nodes/${encodeURIComponent(name)}/availability`, { availability }];
const pace = "Each service's update_config determines how many replicas are replaced at a time";

const actions = [
  [/^approve (\S+)$/, { name: "Approve", danger: true, send: (plan) => ["POST", "v1/approve", { plan }], confirmText: () => "Containers that the plan replaces or removes will be stopped." }],
  [/^retry (\S+)$/, { name: "Retry", send: (name) => stack(name, "retry"), confirmText: (name) => `The latest revision of ${name} will be rolled out again. ${pace}.` }],
  [/^(?:canary )?promote ([^\s/]+)(?:\/(\S+))?$/, { name: "Promote", send: (name, service) => stack(name, "promote", service ? { services: [service] } : {}), confirmText: (name) => `The canary will end, and the rollout of ${name} will continue. ${pace}.` }],
  [/^rollback (\S+)(?: (\S+))?$/, { name: "Roll back", danger: true, send: (name, to) => stack(name, "rollback", to ? { to } : {}), confirmText: (name, to) => `${name} will be rolled back to ${to ?? "the previous healthy revision"}. ${pace}.` }],
  [/^restart ([^\s/]+)$/, { name: "Restart", send: (name) => stack(name, "restart", {}), confirmText: (name) => `All containers of ${name} will be replaced. ${pace}.` }],
  [/^(?:restart|redeploy) (\S+) --pull$/, { name: "Update images", send: (name) => stack(name, "redeploy", { pull: true }), confirmText: (name) => `${name} will be redeployed with the latest images for its tags. ${pace}.` }],
  [/^scale ([^\s/]+)\/([^\s=]+)=(\d+)$/, { name: "Scale", dryRun: true, send: (name, service, count) => stack(name, "scale", { replicas: { [service]: Number(count) } }), confirmText: (name, service, count) => `${name}/${service} will be scaled to ${count} replicas. Any extra replicas will be stopped.` }],
  [/^stop (\S+)$/, { name: "Stop", danger: true, send: (name) => stack(name, "stop", {}), confirmText: (name) => `All containers of ${name} will be stopped, and its sites will be down until you start it. Its volumes are kept.` }],
  [/^start (\S+)$/, { name: "Start", send: (name) => stack(name, "start", {}) }],
  [/^stack suspend (\S+)$/, { name: "Suspend", send: (name) => stack(name, "suspend", {}) }],
  [/^(?:stack )?resume (\S+)$/, { name: "Resume", send: (name) => stack(name, "resume") }],
  [/^node drain (\S+)$/, { name: "Drain", danger: true, send: (name) => node(name, "drained"), confirmText: (name) => `All tasks on ${name} will be moved to other nodes.`, impactPath: (name) => `v1/nodes/${encodeURIComponent(name)}` }],
  [/^node pause (\S+)$/, { name: "Pause", send: (name) => node(name, "paused") }],
  [/^node activate (\S+)$/, { name: "Activate", send: (name) => node(name, "active") }],
  [/^cert retry (\S+)$/, { name: "Retry", send: (host) => ["POST", "v1/certificates/retry", { hosts: [host] }] }],
  [/^preview rm (\S+)$/, { name: "Remove", danger: true, role: "ci", send: (name) => ["DELETE", `v1/previews/${encodeURIComponent(name)}`], confirmText: (name) => `${name} and all its resources will be removed, including volumes.` }],
  [/^preview extend (\S+)$/, { name: "Extend", role: "ci", send: (name) => ["POST", `v1/previews/${encodeURIComponent(name)}/extend`] }],
];

const links = [
  [/^logs --build (?:-f )?([^\s/]+)/, (name) => [`stacks/${name}/builds`, "View build"]],
  [/^(?:inspect|ps|status) ([^\s/]+)/, (name) => [`stacks/${name}`, "View stack"]],
  [/^node (?:inspect|ps) (\S+)/, (name) => [`machines/${name}`, "View node"]],
  [/^(?:route|cert) /, () => ["routes", "View domains"]],
  [/^(?:volume|backup) (?:[a-z]+ )+([^\s/]+)\/(\S+)/, (name, volume) => [`volumes/${name}/${volume}`, "View volume"]],
  [/^(?:volume|backup) /, () => ["volumes", "View volumes"]],
  [/^source /, () => ["sources", "View sources"]],
  [/^(?:var|env) \w+ ([^\s/]+)/, (name) => [`stacks/${name}/variables`, "View variables"]],
  [/^kv ls (\S+)/, (name) => [`stacks/${name}/keys`, "View keys"]],
  [/^preview ls/, () => ["previews", "View previews"]],
];

function find(table, command) {
  const args = command.replace(/^gitswarm /, "");
  for (const [pattern, entry] of table) {
    const match = pattern.exec(args);
    if (match) return [entry, match.slice(1)];
  }
  return [];
}

// actionFor returns the button label, minimum role and API request for a command.
export function actionFor(command) {
  const [entry, params] = find(actions, command);
  return entry && {
    name: entry.name, role: entry.role ?? "operator", danger: entry.danger || command.endsWith("=0"),
    onStack: !/^gitswarm (node|cert) /.test(command),
    request: entry.send(...params), confirmText: entry.confirmText?.(...params), impactPath: entry.impactPath?.(...params), dryRun: entry.dryRun,
  };
}

// linkFor returns the path and link text of the page that shows a command's output.
export function linkFor(command) {
  const [link, params] = find(links, command);
  return link?.(...params.map((item) => item && encodeURIComponent(item)));
}

// logsPath returns the path of the log view for STACK or STACK/SERVICE. Empty filters are omitted.
export function logsPath(target, filters) {
  const [stack, service] = target.split("/");
  return `stacks/${encodeURIComponent(stack)}/logs/${new URLSearchParams(Object.entries({ service, ...filters }).filter(([, value]) => value))}`.replace(/\/$/, "");
}

const roles = ["viewer", "ci", "operator", "admin"];

// hasRole reports whether viewer has at least the given role. The API enforces this independently.
// An operator who is limited to an environment has that role only for actions on stacks.
export const hasRole = (viewer, role, onStack) => roles.indexOf(viewer?.role) >= roles.indexOf(role) && (!viewer.source || role === "ci" || Boolean(onStack));
