// @ts-nocheck
// What the failure of a node would do, like `gitswarm plan --without`.
import { html, Command, ErrorMessage, StatusBadge } from "./view.js";
import { usePolling } from "./answer.js";

const tones = { down: "bad", interrupted: "wait", degraded: "wait", recovers: "good" };

const Table = ({ label, heads, rows }) => rows.length > 0 && html`<table class="tasks" aria-label=${label}>
  <thead><tr>${heads.map((head) => html`<th>${head}</th>`)}</tr></thead>
  <tbody>${rows.map(([name, ...cells]) => html`<tr>
    <th scope="row">${name}</th>
    ${cells.map((cell, i) => html`<td class=${i === cells.length - 1 ? "message" : undefined}>${cell}</td>`)}
  </tr>`)}</tbody>
</table>`;

// Each request runs a simulation on the leader, so it is repeated rarely.
export function Outage({ node }) {
  const [outage, problem] = usePolling(`v1/plan/outage?without=${encodeURIComponent(node.id)}`, 60);
  return html`<section class="outage" aria-labelledby="outage">
    <h2 id="outage">If this node fails</h2>
    ${problem ? html`<${ErrorMessage} problem=${problem} />` : outage ? html`<${Report} outage=${outage} />` : html`<p class="muted">Simulating…</p>`}
    <p><${Command} text="gitswarm plan --without ${node.hostname || node.id}" /></p>
  </section>`;
}

function Report({ outage: { survives, managers, services, groups, data } }) {
  const outcome = (item) => html`<${StatusBadge} tone=${tones[item.outcome]} word=${item.outcome} />`;
  return html`
    <p>
      <${StatusBadge} tone=${survives ? "good" : "bad"} word=${survives ? "The cluster survives it" : "The cluster needs an operator"} />
      ${" "}${managers.summary}${services.length + data.length === 0 && " No running replica and no data is affected."}
    </p>
    <${Table} label="Services" heads=${["Service", "Outcome", "Replicas now → during → after", "Details"]}
      rows=${services.map((s) => [s.service, outcome(s), `${s.before} → ${s.during} → ${s.after}`, s.summary])} />
    <${Table} label="Quorum groups" heads=${["Quorum group", "Outcome", "Details"]}
      rows=${groups.map((g) => [`${g.stack}/${g.name}`, outcome(g), g.summary])} />
    <${Table} label="Data" heads=${["Data", "Kind", "What is lost"]}
      rows=${data.map((d) => [d.name, d.kind.replace("-", " "), d.summary])} />`;
}
