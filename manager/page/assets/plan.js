// @ts-nocheck
// The steps that a commit would cause, like `gitswarm plan`.
import { html, ErrorMessage, useEffect, useState } from "./view.js";
import { live } from "./live.js";
import { mutate, withQuery } from "./ask.js";
import { shortRevision } from "./time.js";
import { ActionButton } from "./act.js";
import { approve } from "./actions.js";
import { hasRole } from "./roles.js";

const nameOf = ({ environment = "default", url, path = "" }) => `${environment} (${url.split("/").at(-1)}${path && `/${path}`})`;

// Plan is the page for planning any branch, tag or commit.
export function Plan({ names: [initial] }) {
  const sources = [...live.sources.values()].sort((a, b) => nameOf(a).localeCompare(nameOf(b)));
  const [id, setId] = useState(initial);
  const source = live.sources.get(id) ?? sources[0];
  const flag = sources.length > 1 ? (source.environment ? ` --env ${source.environment}` : ` --source ${source.id}`) : "";
  const [attempt, setAttempt] = useState(0); // a branch may have moved since it was last planned
  const [search, setSearch] = useState("");
  const [ref, setRef] = useState("");
  const plan = (event) => { event.preventDefault(); setRef(search.trim()); setAttempt(attempt + 1); };
  return html`
    <h1 tabindex="-1">Plan</h1>
    <p class="muted">See what a branch, tag or commit would change. This is a dry run; nothing is deployed.</p>
    ${hasRole(live.viewer, "ci") ? html`
      <form class="line tools" onSubmit=${plan}>
        ${sources.length > 1 && html`<label>Environment <select value=${source.id} onChange=${(event) => setId(event.target.value)}>
          ${sources.map((item) => html`<option value=${item.id}>${nameOf(item)}</option>`)}
        </select></label>`}
        <input type="search" aria-label="Branch, tag or commit" placeholder="Branch, tag or commit" value=${search} onInput=${(event) => setSearch(event.target.value)} />
        <button class="main">Plan</button>
        <code>gitswarm plan ${search}${flag}</code>
      </form>
      <${PlanResult} key="${source?.id} ${attempt}" params=${{ ref, source: source?.id }} />` : html`<p>Viewing plans requires the ci role.</p>`}`;
}

// Changes is the stack tab that shows the plan for the latest commit.
export function Changes({ stack }) {
  const action = stack.problem?.plan && approve(stack.problem.plan);
  return html`<section aria-label="Changes">
    ${hasRole(live.viewer, "ci")
      ? html`<${PlanResult} key=${stack.head} params=${{ stack: stack.name, source: stack.source }} />`
      : html`<p>Viewing plans requires the ci role. <a href="#/stacks/${encodeURIComponent(stack.name)}/history">History</a> shows the changes of past rollouts.</p>`}
    ${action && html`<p class="line tools"><${ActionButton} main action=${action} /><code>${action.command}</code></p>`}
  </section>`;
}

function PlanResult({ params }) {
  const [plan, setPlan] = useState(null);
  const [problem, setProblem] = useState(null);
  useEffect(() => { mutate("POST", withQuery("v1/plan", params)).then(setPlan, setProblem); }, []);
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  if (!plan) return html`<p class="muted" role="status">Planning…</p>`;
  const stacks = plan.stacks.filter((stack) => stack.steps.length || stack.problem || stack.findings?.length);
  return html`
    <p role="status"><code>${shortRevision(plan.revision)}</code> ${plan.changes ? `makes ${plan.changes} ${plan.changes === 1 ? "change" : "changes"}` : "makes no changes"}</p>
    ${plan.rules && html`<p>Policy: this commit ${plan.rules}</p>`}
    ${plan.previewData?.map((line) => html`<p>Preview data: ${line}</p>`)}
    ${plan.networks?.map((network) => html`<p>${network.refused ? `refused: ${network.refused}` : `${network.verb} network ${network.id} ${network.why ?? ""}`}</p>`)}
    ${stacks.map((stack) => html`<section class="planned" key=${stack.name} aria-label=${stack.name}>
      <h2>${stack.name}</h2>
      ${stack.files && html`<p class="muted">From ${stack.files.join(", ")}</p>`}
      ${stack.problem && html`<p class="bad">${stack.problem.kind}: ${stack.problem.text}</p>`}
      ${stack.findings?.map((found) => html`<p class="wait">${found.file}${found.line > 0 && `:${found.line}`} ${found.text}</p>`)}
      ${stack.steps.length > 0 && html`<table><thead><tr><th>Step</th><th>Target</th><th>Node</th><th>Reason</th></tr></thead>
        <tbody>${stack.steps.map((step) => html`<tr key=${step.target + step.verb}><td>${step.verb}</td><th scope="row">${step.target}</th><td>${step.hostname || step.node || "–"}</td><td class="message">${step.why}</td></tr>`)}</tbody></table>`}
      ${stack.ports?.map((port) => html`<p class=${port.verb === "open" && port.public ? "wait" : ""}>${port.verb}s ${port.text} for ${port.service}</p>`)}
      ${stack.waits?.map((text) => html`<p class="wait">${text}</p>`)}
      ${stack.interrupted?.map((service) => html`<p class="wait">${service} will be unavailable while it is replaced</p>`)}
    </section>`)}`;
}
