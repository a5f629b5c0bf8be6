// The machines, each with its tasks as pictures.
import { html, memo, Word } from "./view.js";
import { live, tasksOf } from "./live.js";

const mostNamed = 12; // beyond that a machine's tasks are squares without names
const columns = 18, pitch = 14; // of squares

export function Machines() {
  const machines = [...live.nodes.values()].sort((a, b) => a.hostname.localeCompare(b.hostname, "en", { numeric: true }));
  const known = new Set(machines.map(nameOf));
  for (const [name, tasks] of live.tasks) {
    if (name && tasks.size && !known.has(name)) machines.push({ hostname: name, id: name }); // a token of one source sees no machines
  }
  const most = Math.max(0, ...machines.map((node) => countOf(live.tasks.get(nameOf(node)))));
  const unplaced = live.tasks.get("");
  return html`<section aria-labelledby="machines">
    <h2 id="machines">Machines</h2>
    <ul class="machines ${most > mostNamed ? "dense" : ""}">
      ${machines.map((node) => html`<${Machine} key=${node.id} node=${node} tasks=${live.tasks.get(nameOf(node))} named=${most <= mostNamed} />`)}
      ${unplaced?.size > 0 && html`<${Machine} key="" node=${nowhere} tasks=${unplaced} named=${most <= mostNamed} />`}
    </ul>
    <${Legend} />
  </section>`;
}

const nowhere = { id: "", hostname: "", label: "No machine yet" };
const countOf = (groups = new Map()) => [...groups.values()].reduce((sum, tasks) => sum + tasks.length, 0);
const nameOf = (node) => node.hostname || node.id;

const Machine = memo(({ node, tasks, named }) => {
  const all = tasksOf(tasks);
  const well = all.filter((task) => look(task) === "healthy").length;
  return html`<li class="machine ${node.state === "down" ? "down" : ""}">
    <header>
      <h3>${node.label ?? html`<a href="#/machines/${encodeURIComponent(nameOf(node))}">${nameOf(node)}</a>`}</h3>
      <span class="muted">${[node.leader ? "leader" : node.role, node.nanoCPUs && `${node.nanoCPUs / 1e9} CPUs`, node.memory && gigabytes(node.memory)].filter(Boolean).join(" · ")}</span>
      ${node.state && node.state !== "ready" && html`<${Word} word=${node.state} />`}
      ${node.availability && node.availability !== "active" && html`<${Word} word=${node.availability} />`}
    </header>
    <p class="unseen">${all.length} tasks, ${well} healthy</p>
    ${all.length ? html`<${named ? Named : Squares} all=${all} />` : html`<span class="muted" aria-hidden="true">no tasks</span>`}
  </li>`;
});

const Named = ({ all }) => html`<div class="named" aria-hidden="true">
  ${all.map((task) => html`<i class=${look(task)} title=${describe(task)} onClick=${() => open(task)}>${label(task)}</i>`)}
</div>`;

// Squares are one path for each look: an element for each of thousands of tasks takes longer
// than all the rest of the page. The pointer names a task, and opens its stack. With a
// keyboard the machine's page leads there.
function Squares({ all }) {
  const paths = { healthy: "", coming: "", ready: "", leaving: "" };
  all.forEach((task, i) => { paths[look(task)] += `M${i % columns * pitch + 2} ${Math.floor(i / columns) * pitch + 2}h10v10h-10z`; });
  const taskAt = ({ currentTarget, clientX, clientY }) => {
    const { left, top, width } = currentTarget.getBoundingClientRect();
    const cell = (pixels) => Math.floor(pixels * columns / width);
    return all[cell(clientY - top) * columns + cell(clientX - left)];
  };
  const name = (event) => { const task = taskAt(event); event.currentTarget.title = task ? describe(task) : ""; };
  return html`<div class="squares" aria-hidden="true" onMouseMove=${name} onClick=${(event) => open(taskAt(event))}>
    <svg viewBox="0 0 ${columns * pitch} ${Math.ceil(all.length / columns) * pitch}">
      ${Object.entries(paths).map(([each, d]) => d && html`<path class=${each} d=${d} />`)}
    </svg>
  </div>`;
}

function open(task) {
  if (task) location.hash = `#/stacks/${encodeURIComponent(stackOf(task))}`;
}

const gigabytes = (bytes) => `${Math.round(bytes / 2 ** 30)} GB`;
const stackOf = (task) => task.service.split("/")[0];
const label = (task) => task.service + (task.slot ? `.${task.slot}` : "");
const describe = (task) => `${label(task)}: ${task.desired === "run" ? task.state : `${task.state}, ${task.desired}`}${task.message ? ` (${task.message})` : ""}`;

// look is one of four pictures: it serves, it comes, it goes, or it waits to be asked.
export function look(task) {
  if (task.desired === "drain" || task.desired === "stop" || task.desired === "remove") return "leaving";
  if (task.state === "healthy") return "healthy";
  return task.desired === "prepare" || task.state === "unknown" ? "ready" : "coming";
}

const Legend = () => html`<p class="legend muted" aria-hidden="true">
  <i class="healthy"></i> healthy <i class="coming"></i> starting <i class="leaving"></i> leaving
</p>`;
