// @ts-nocheck
// The first page: problems, stacks and nodes.
import { html } from "./view.js";
import { live } from "./live.js";
import { ago, shortRevision } from "./time.js";
import { Problems, selectProblems } from "./problems.js";
import { Nodes } from "./machines.js";
import { Stacks } from "./stacks.js";

const maxMetered = 24; // meters query every node, so larger clusters have them only on the Nodes page

export function Overview() {
  const { cluster } = live;
  if (cluster.machine) return html`<h1 tabindex="-1">This node</h1><p>${cluster.machine.text}</p>`;
  return html`
    <div class="line title"><h1 tabindex="-1">Stacks</h1><${Summary} cluster=${cluster} /></div>
    ${cluster.leaderless && html`<p class="missing" role="alert">${cluster.leaderless.text} <span class="muted">→ ${cluster.leaderless.remedy}</span></p>`}
    <${Problems} problems=${selectProblems()} />
    <${Stacks} stacks=${live.stacks} />
    <section aria-labelledby="machines"><h2 id="machines">Nodes</h2><${Nodes} meters=${live.nodes.size <= maxMetered} /></section>`;
}

// Summary corresponds to the first line of `gitswarm status`.
const Summary = ({ cluster }) => html`
  <dl class="sum">
    <${Count} count=${cluster.healthy} what="stacks healthy" />
    <${Count} count=${cluster.managers} what="managers" />
    <${Count} count=${cluster.nodes} what="nodes" />
    <div><dt>git</dt><dd>${git([...live.sources.values()])}</dd></div>
  </dl>`;

const Count = ({ count, what }) => html`
  <div><dt>${what}</dt><dd class=${count.well < count.of ? "wait" : "good"}>${count.well}/${count.of}</dd></div>`;

function git(sources) {
  if (!sources.length) return "no source";
  if (sources.length > 1) return `${sources.length} sources`;
  const [source] = sources;
  return source.head ? html`${shortRevision(source.head)} <span class="muted">seen ${ago(source.seen)}</span>` : "not fetched yet";
}
