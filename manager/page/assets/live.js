// Keeps what the page shows at all times: the manager sends it once, and then what changes.
import { setClock } from "./time.js";
import { ask } from "./ask.js";

const silence = 10_000; // the manager says something every 4 s

export const live = {
  viewer: null,
  cluster: null, // the page of `gitswarm status` without its lists
  sources: new Map(),
  stacks: new Map(),
  nodes: new Map(),
  groups: new Map(), // of tasks, as they are sent: "shop/web/0"
  tasks: new Map(), // by machine, then by group; a machine's map is another one once it changed
  touched: new Map(), // how often something of a stack changed
  lost: null, // since when nothing was heard
  login: false, // somebody has to log in first
};

const places = { source: "sources", stack: "stacks", node: "nodes", tasks: "groups" };
const listeners = new Set();
let stream = null, last = "", watch = 0;

// onChange calls a function after each change, until the function that it returns is called.
export function onChange(listener) {
  listeners.add(listener);
  return () => listeners.delete(listener);
}

const tell = () => listeners.forEach((listener) => listener());

// connect opens the stream, or opens it anew where it was left.
export function connect() {
  stream?.close();
  if (document.hidden) return; // until somebody looks
  stream = new EventSource(`v1/live${last && `?after=${last}`}`);
  stream.addEventListener("hello", (event) => { live.viewer = JSON.parse(event.data); });
  stream.addEventListener("change", (event) => {
    last = event.lastEventId;
    take(JSON.parse(event.data));
    heard();
  });
  stream.addEventListener("error", failed);
  listen();
}

function heard() {
  live.lost = null;
  live.login = false;
  listen();
  tell();
}

// listen gives up on a stream in which nothing comes any more.
function listen() {
  clearTimeout(watch);
  watch = setTimeout(() => { failed(); connect(); }, silence);
}

async function failed() {
  live.lost ??= Date.now();
  tell();
  if (stream.readyState !== EventSource.CLOSED) return; // the browser tries again by itself
  clearTimeout(watch);
  try {
    await ask("v1/version");
  } catch (refused) {
    live.login = refused.status === 401;
    if (live.login) return tell();
  }
  watch = setTimeout(connect, 1000);
}

function take(change) {
  setClock(change.at);
  if (change.all) {
    for (const list of [...Object.values(places), "tasks"]) live[list] = new Map();
  }
  const fresh = new Set(); // machines whose maps were copied for this change
  const on = (machine = "") => {
    if (!fresh.has(machine)) live.tasks.set(machine, new Map(live.tasks.get(machine)));
    fresh.add(machine);
    return live.tasks.get(machine);
  };
  for (const [name, value] of Object.entries(change.set ?? {})) {
    const [kind, id] = cut(name);
    if (kind === "cluster") live.cluster = value;
    if (kind === "tasks") assign(id, value, on);
    live[places[kind]]?.set(id, value);
    touch(kind, id);
  }
  for (const name of change.gone ?? []) {
    const [kind, id] = cut(name);
    if (kind === "tasks") assign(id, [], on);
    live[places[kind]]?.delete(id);
    touch(kind, id);
  }
}

// assign takes what a group had off its machines, and puts these tasks on theirs.
function assign(group, tasks, on) {
  for (const task of live.groups.get(group) ?? []) on(task.node).delete(group);
  const service = group.slice(0, group.lastIndexOf("/"));
  for (const { slot, node, state = "healthy", desired = "run", message } of tasks) {
    const groups = on(node);
    if (!groups.has(group)) groups.set(group, []);
    groups.get(group).push({ service, slot, state, desired, message });
  }
}

// tasksOf lists those of one machine of live.tasks, by service and slot.
export const tasksOf = (groups = new Map()) => [...groups.keys()].sort().flatMap((group) => groups.get(group));

function cut(name) {
  const at = name.indexOf("/");
  return [name.slice(0, at), name.slice(at + 1)];
}

function touch(kind, id) {
  const stack = kind === "tasks" ? cut(id)[0] : kind === "stack" ? id : "";
  if (stack) live.touched.set(stack, (live.touched.get(stack) ?? 0) + 1);
}

// A page that nobody sees keeps no connection: browsers allow few to one server.
document.addEventListener("visibilitychange", () => {
  if (live.login) return;
  if (!document.hidden) return connect();
  clearTimeout(watch);
  stream?.close();
});
