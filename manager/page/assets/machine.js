// The list of nodes, and the page of one node with its usage and its tasks as in `gitswarm node ps`.
import { html, ErrorMessage, StatusBadge } from "./view.js";
import { live } from "./live.js";
import { ago } from "./time.js";
import { ActionButton } from "./act.js";
import { activate, drain, pause } from "./cluster-actions.js";
import { useQuery } from "./answer.js";
import { Problems, selectProblems } from "./problems.js";
import { Tasks } from "./tasks.js";
import { Outage } from "./outage.js";
import { Nodes } from "./machines.js";
import { NodeUsage } from "./node-usage.js";

/** @param {API.Problem} problem Older clusters send only its subject. */
const nodeOf = ({ node, kind, subject }) => node ?? (kind === "NODE" && subject);

export const NodesPage = () => html`
  <h1 tabindex="-1">Nodes</h1>
  <${Problems} problems=${selectProblems(nodeOf)} />
  <section><h2 class="unseen">Usage and tasks</h2><${Nodes} meters /></section>`;

/** @param {{ names: string[] }} props */
export function NodePage({ names: [name, argument] }) {
  const node = [...live.nodes.values()].find((item) => item.hostname === name || item.id === name);
  const [tasks, problem] = useQuery("v1/tasks", { node: name }, live.tasks.get(name));
  const problems = selectProblems((item) => node && nodeOf(item) === node.hostname);
  return html`
    <p class="back"><a href="#/machines">Nodes</a></p>
    <div class="line"><h1 tabindex="-1">${name}</h1>${node && html`<${StatusBadge} word=${node.state} />${node.availability !== "active" && html`<${StatusBadge} word=${node.availability} />`}`}</div>
    <${Problems} problems=${problems} of=${node?.hostname} />
    ${node && html`<dl class="facts">
      <div><dt>Role</dt><dd>${node.role}${node.leader && ", leader"}</dd></div>
      <div><dt>Address</dt><dd>${node.address || "–"}</dd></div>
      ${node.floatingIp && html`<div><dt>Floating IP</dt><dd>${node.floatingIp.address}, ${node.floatingIp.role}</dd></div>`}
      <div><dt>Platform</dt><dd>${node.os}/${node.arch}</dd></div>
      <div><dt>Build</dt><dd>${node.build || "–"}</dd></div>
      <div><dt>Joined</dt><dd>${ago(node.joined)}</dd></div>
      ${node.labels && html`<div><dt>Labels</dt><dd>${Object.entries(node.labels).map((pair) => pair.join("=")).join(", ")}</dd></div>`}
    </dl>
    <div class="line tools">
      ${(node.availability === "active" ? [pause(name), drain(name)] : [activate(name)]).map((action) => html`<${ActionButton} key=${action.name} showCommand action=${action} />`)}
    </div>`}
    ${node && html`<${NodeUsage} node=${node} argument=${argument} />`}
    ${node && node.state !== "down" && html`<${Outage} key=${node.id} node=${node} />`}
    <section aria-labelledby="tasks"><h2 id="tasks">Tasks</h2>
      ${problem ? html`<${ErrorMessage} problem=${problem} />` : html`<${Tasks} tasks=${tasks} />`}
    </section>`;
}
