// @ts-nocheck
// The live cluster state. The manager streams a snapshot followed by incremental changes.
import { setClock } from "./time.js";
import { getJSON } from "./ask.js";

const heartbeatTimeout = 10_000; // the manager sends a heartbeat every 4s

export const live = {
  /** @type {API.Viewer} */ viewer: null,
  /** @type {API.Status} */ cluster: null, // without its lists; pages render only once it is set
  /** @type {Map<string, API.Source>} */ sources: new Map(),
  /** @type {Map<string, API.Stack>} */ stacks: new Map(),
  /** @type {Map<string, API.Node>} */ nodes: new Map(),
  groups: new Map(), // task groups as received, keyed like "shop/web/0"
  tasks: new Map(), // by node, then by group; a node's map is replaced when it changes
  stackVersions: new Map(), // change counter per stack
  disconnectedAt: null, // when the connection was lost
  needsLogin: false, // whether to show the login form
};

const collections = { source: "sources", stack: "stacks", node: "nodes", tasks: "groups" };
const listeners = new Set();
let stream = null, lastEventId = "", timer = 0;

// onChange calls listener after every change and returns a function that unsubscribes it.
export function onChange(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

const notify = () => listeners.forEach((listener) => listener());

// connect opens the stream, resuming from the last event if there is one.
export function connect() {
  stream?.close();
  if (document.hidden) return; // reconnects when the tab becomes visible
  stream = new EventSource(`v1/live${lastEventId && `?after=${lastEventId}`}`);
  stream.addEventListener("hello", (event) => { live.viewer = JSON.parse(event.data); });
  stream.addEventListener("change", (event) => {
    lastEventId = event.lastEventId;
    applyChange(JSON.parse(event.data));
    markConnected();
  });
  stream.addEventListener("error", handleError);
  resetWatchdog();
}

function markConnected() {
  live.disconnectedAt = null;
  live.needsLogin = false;
  resetWatchdog();
  notify();
}

// resetWatchdog restarts the timer that reconnects a stalled stream.
function resetWatchdog() {
  clearTimeout(timer);
  timer = setTimeout(() => { handleError(); connect(); }, heartbeatTimeout);
}

async function handleError() {
  live.disconnectedAt ??= Date.now();
  notify();
  if (stream.readyState !== EventSource.CLOSED) return; // the browser reconnects automatically
  clearTimeout(timer);
  try {
    await getJSON("v1/version");
  } catch (error) {
    live.needsLogin = error.status === 401;
    if (live.needsLogin) return notify();
  }
  timer = setTimeout(connect, 1000);
}

function applyChange(change) {
  setClock(change.at);
  if (change.all) {
    for (const list of [...Object.values(collections), "tasks"]) live[list] = new Map();
  }
  const copied = new Set(); // nodes whose maps were already copied for this change
  const tasksOn = (hostname = "") => {
    if (!copied.has(hostname)) live.tasks.set(hostname, new Map(live.tasks.get(hostname)));
    copied.add(hostname);
    return live.tasks.get(hostname);
  };
  for (const [name, value] of Object.entries(change.set ?? {})) {
    const [kind, id] = cut(name);
    if (kind === "cluster") live.cluster = value;
    if (kind === "tasks") assign(id, value, tasksOn);
    live[collections[kind]]?.set(id, value);
    touch(kind, id);
  }
  for (const name of change.gone ?? []) {
    const [kind, id] = cut(name);
    if (kind === "tasks") assign(id, [], tasksOn);
    live[collections[kind]]?.delete(id);
    touch(kind, id);
  }
}

// assign replaces a group's tasks in the per-node index.
function assign(group, tasks, tasksOn) {
  for (const task of live.groups.get(group) ?? []) tasksOn(task.node).delete(group);
  const service = group.slice(0, group.lastIndexOf("/"));
  for (const { slot, node, state = "healthy", desired = "run", message } of tasks) {
    const groups = tasksOn(node);
    if (!groups.has(group)) groups.set(group, []);
    groups.get(group).push({ service, slot, state, desired, message });
  }
}

// tasksOf flattens one node's entry in live.tasks, ordered by service and slot.
export const tasksOf = (groups = new Map()) => [...groups.keys()].sort().flatMap((group) => groups.get(group));

function cut(name) {
  const at = name.indexOf("/");
  return [name.slice(0, at), name.slice(at + 1)];
}

function touch(kind, id) {
  const stack = kind === "tasks" ? cut(id)[0] : kind === "stack" ? id : "";
  if (stack) live.stackVersions.set(stack, (live.stackVersions.get(stack) ?? 0) + 1);
}

// Hidden tabs disconnect, because browsers limit the number of connections per server.
document.addEventListener("visibilitychange", () => {
  if (live.needsLogin) return;
  if (!document.hidden) return connect();
  clearTimeout(timer);
  stream?.close();
});
