// The node detail page, with its tasks as in `gitswarm node ps`.
import { html, ErrorMessage, StatusBadge } from "./view.js";
import { live } from "./live.js";
import { ago } from "./time.js";
import { ActionButton } from "./act.js";
import { useQuery } from "./answer.js";
import { List } from "./problems.js";
import { Tasks } from "./tasks.js";
import { Nodes } from "./machines.js";

export const NodesPage = () => html`<h1 tabindex="-1" class="unseen">Nodes</h1><${Nodes} />`;

export function NodePage({ names: [name] }) {
  const node = [...live.nodes.values()].find((item) => item.hostname === name || item.id === name);
  const [tasks, problem] = useQuery("v1/tasks", { node: name }, live.tasks.get(name));
  const problems = live.cluster.problems.filter((item) => item.kind === "NODE" && item.subject === node?.hostname);
  return html`
    <p class="back"><a href="#/">Overview</a></p>
    <div class="line"><h1 tabindex="-1">${name}</h1>${node && html`<${StatusBadge} word=${node.state} /><${StatusBadge} word=${node.availability} />`}</div>
    ${problems.length > 0 && html`<section class="problems" aria-label="Needs attention"><${List} problems=${problems} of=${node.hostname} /></section>`}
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
      ${(node.availability === "active" ? ["drain", "pause"] : ["activate"]).map((verb) => html`<${ActionButton} key=${verb} showCommand command="gitswarm node ${verb} ${name}" />`)}
    </div>`}
    <section aria-labelledby="tasks"><h2 id="tasks">Tasks</h2>
      ${problem ? html`<${ErrorMessage} problem=${problem} />` : html`<${Tasks} tasks=${tasks} />`}
    </section>`;
}
