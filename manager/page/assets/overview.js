// The cluster overview: problems, nodes and stacks.
import { html } from "./view.js";
import { live } from "./live.js";
import { ago, shortRevision } from "./time.js";
import { Problems } from "./problems.js";
import { Nodes } from "./machines.js";
import { Stacks } from "./stacks.js";
import { Volumes } from "./volumes.js";

export function Overview() {
  const { cluster } = live;
  if (cluster.machine) return html`<h1 tabindex="-1">This node</h1><p>${cluster.machine.text}</p>`;
  return html`
    <h1 tabindex="-1" class="unseen">Overview</h1>
    ${cluster.leaderless && html`<p class="missing" role="alert">${cluster.leaderless.text} <span class="muted">→ ${cluster.leaderless.remedy}</span></p>`}
    <${Summary} cluster=${cluster} />
    <${Problems} problems=${cluster.problems} />
    <${Nodes} />
    <${Stacks} stacks=${live.stacks} />
    <${Volumes} stacks=${[...live.stacks.values()]} />`;
}

// Summary corresponds to the first line of `gitswarm status`.
const Summary = ({ cluster }) => html`
  <dl class="sum">
    <${Count} count=${cluster.healthy} what="stacks healthy" to="stacks" />
    <${Count} count=${cluster.managers} what="managers" />
    <${Count} count=${cluster.nodes} what="nodes" to="machines" />
    <div><dt>git</dt><dd>${git([...live.sources.values()])}</dd></div>
  </dl>`;

// Count shows a healthy/total count, optionally linked to its section.
const Count = ({ count, what, to }) => html`
  <div class=${count.well < count.of ? "short" : ""}><dt>${to ? html`<a href="#/" onClick=${(event) => { event.preventDefault(); document.getElementById(to).scrollIntoView(); }}>${what}</a>` : what}</dt><dd>${count.well}<span class="muted">/${count.of}</span></dd></div>`;

function git(sources) {
  if (!sources.length) return "no source";
  if (sources.length > 1) return `${sources.length} sources`;
  const [source] = sources;
  return source.head ? html`${shortRevision(source.head)} <span class="muted">seen ${ago(source.seen)}</span>` : "not fetched yet";
}
