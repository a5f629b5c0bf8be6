// @ts-nocheck
// The node grid, with each node's usage and tasks.
import { html, memo, StatusBadge, useEffect, useState } from "./view.js";
import { live, tasksOf } from "./live.js";

const maxNamed = 12; // if any node has more tasks, they are drawn as unlabeled squares
const columns = 18, pitch = 14; // square grid layout

export function Nodes({ meters: wanted }) {
  const [module, setModule] = useState(), [meters, setMeters] = useState({});
  useEffect(() => { if (wanted && !live.viewer.source) import("./meters.js").then(setModule, () => {}); }, [wanted]); // the cards work without it
  const nodes = [...live.nodes.values()].sort((a, b) => a.hostname.localeCompare(b.hostname, "en", { numeric: true }));
  const known = new Set(nodes.map(nameOf));
  for (const [name, tasks] of live.tasks) {
    if (name && tasks.size && !known.has(name)) nodes.push({ hostname: name, id: name }); // source-scoped tokens cannot list nodes
  }
  const maxTasks = Math.max(0, ...nodes.map((node) => countOf(live.tasks.get(nameOf(node)))));
  const unplaced = live.tasks.get("");
  return html`
    ${module && html`<${module.MeterSource} onChange=${setMeters} />`}
    <ul class="machines ${maxTasks > maxNamed ? "dense" : ""}">
      ${nodes.map((node) => html`<${NodeCard} key=${node.id} node=${node} meters=${meters[node.id]} tasks=${live.tasks.get(nameOf(node))} named=${maxTasks <= maxNamed} />`)}
      ${unplaced?.size > 0 && html`<${NodeCard} key="" node=${unassigned} tasks=${unplaced} named=${maxTasks <= maxNamed} />`}
    </ul>
    <${Legend} />`;
}

const unassigned = { id: "", hostname: "", label: "Unassigned" };
const countOf = (groups = new Map()) => [...groups.values()].reduce((sum, tasks) => sum + tasks.length, 0);
const nameOf = (node) => node.hostname || node.id;

const NodeCard = memo(({ node, meters, tasks, named }) => {
  const all = tasksOf(tasks);
  const healthy = all.filter((task) => taskClass(task) === "healthy").length;
  return html`<li class="machine ${node.state === "down" ? "down" : ""}">
    <header>
      <h3>${node.label ?? html`<a href="#/machines/${encodeURIComponent(nameOf(node))}">${nameOf(node)}</a>`}</h3>
      <span class="muted">${[node.leader ? "leader" : node.role, node.floatingIp?.role === "holder" && `holds ${node.floatingIp.address}`, node.nanoCPUs && `${node.nanoCPUs / 1e9} CPUs`, node.memory && gigabytes(node.memory)].filter(Boolean).join(" · ")}</span>
      ${node.state && node.state !== "ready" && html`<${StatusBadge} word=${node.state} />`}
      ${node.availability && node.availability !== "active" && html`<${StatusBadge} word=${node.availability} />`}
    </header>
    ${node.state === "ready" && meters}
    <p class="unseen">${all.length} tasks, ${healthy} healthy</p>
    ${all.length ? html`<${named ? Named : Squares} all=${all} />` : html`<span class="muted" aria-hidden="true">no tasks</span>`}
  </li>`;
});

const Named = ({ all }) => html`<div class="named" aria-hidden="true">
  ${all.map((task) => html`<i class=${taskClass(task)} title=${describe(task)} onClick=${() => openStack(task)}>${label(task)}</i>`)}
</div>`;

// Squares draws one SVG path per class, because an element for each of thousands of tasks would dominate
// the render time. Hovering shows a task's name and clicking opens its stack. Keyboard users get the same
// links on the node's page.
function Squares({ all }) {
  const paths = { healthy: "", coming: "", ready: "", leaving: "" };
  all.forEach((task, i) => { paths[taskClass(task)] += `M${i % columns * pitch + 2} ${Math.floor(i / columns) * pitch + 2}h10v10h-10z`; });
  const taskAt = ({ currentTarget, clientX, clientY }) => {
    const { left, top, width } = currentTarget.getBoundingClientRect();
    const cell = (pixels) => Math.floor(pixels * columns / width);
    return all[cell(clientY - top) * columns + cell(clientX - left)];
  };
  const name = (event) => { const task = taskAt(event); event.currentTarget.title = task ? describe(task) : ""; };
  return html`<div class="squares" aria-hidden="true" onMouseMove=${name} onClick=${(event) => openStack(taskAt(event))}>
    <svg viewBox="0 0 ${columns * pitch} ${Math.ceil(all.length / columns) * pitch}">
      ${Object.entries(paths).map(([item, d]) => d && html`<path class=${item} d=${d} />`)}
    </svg>
  </div>`;
}

function openStack(task) {
  if (task) location.hash = `#/stacks/${encodeURIComponent(stackOf(task))}`;
}

const gigabytes = (bytes) => `${Math.round(bytes / 2 ** 30)} GB`;
const stackOf = (task) => task.service.split("/")[0];
const label = (task) => task.service + (task.slot ? `.${task.slot}` : "");
const describe = (task) => `${label(task)}: ${task.desired === "run" ? task.state : `${task.state}, ${task.desired}`}${task.message ? ` (${task.message})` : ""}`;

// taskClass returns a task's CSS class: healthy, coming (starting), leaving (stopping) or ready (standby).
export function taskClass(task) {
  if (task.desired === "drain" || task.desired === "stop" || task.desired === "remove") return "leaving";
  if (task.state === "healthy") return "healthy";
  return task.desired === "prepare" || task.state === "unknown" ? "ready" : "coming";
}

const Legend = () => html`<p class="legend muted" aria-hidden="true">
  <i class="healthy"></i> healthy <i class="coming"></i> starting <i class="leaving"></i> stopping
</p>`;
