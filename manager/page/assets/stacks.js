// @ts-nocheck
// One stack table per environment, with unhealthy and unsynced stacks first.
import { html, memo, useState, StatusBadge } from "./view.js";
import { live } from "./live.js";
import { ago, shortRevision } from "./time.js";
import { Commit, environmentOf, PullRequest, Sites, sourceOf } from "./links.js";

const maxSteady = 40; // above this count, healthy and synced stacks are collapsed

export const isSteady = (stack) => stack.runtime === "healthy" && stack.sync === "synced";

const urgency = (stack) => !isSteady(stack) + (stack.runtime === "down") + ["down", "degraded"].includes(stack.runtime);

export function Stacks({ stacks }) {
  const [search, setSearch] = useState("");
  const [all, setAll] = useState(false);
  const words = search.toLowerCase().split(/\s+/).filter(Boolean);
  const found = [...stacks.values()]
    .filter((stack) => words.every((word) => textOf(stack).includes(word)))
    .sort((a, b) => urgency(b) - urgency(a) || a.name.localeCompare(b.name, "en", { numeric: true }));
  const steady = found.filter(isSteady).length;
  const hide = !all && !words.length && steady > maxSteady;
  const shown = hide ? found.filter((stack) => !isSteady(stack)) : found;
  const environments = [...new Set(shown.map(environmentOf))].sort((a, b) => rank(a) - rank(b) || a.localeCompare(b));
  if (!stacks.size) return html`<p class="empty">No stacks yet. Push a directory with a Compose file, or run <code>gitswarm up</code> in one.</p>`;
  return html`<section class="environments" aria-label="Stacks">
    <input type="search" placeholder="Filter by stack, image or state" aria-label="Filter by stack, image or state" value=${search} onInput=${(event) => setSearch(event.target.value)} />
    ${!found.length && html`<p class="muted">No stacks match “${search}”.</p>`}
    ${environments.map((name) => html`<h2>${name || (environments.length > 1 ? "default" : "All stacks")}</h2><table class="stacks">
      <thead><tr><th>Stack</th><th>Runtime</th><th>Sync</th><th>Replicas</th><th>Revision</th><th>Last rollout</th></tr></thead>
      <tbody>${shown.filter((stack) => environmentOf(stack) === name).map((stack) => html`<${Row} key=${stack.name} stack=${stack} links="${sourceOf(stack)?.url} ${live.cluster.nodes.well}" />`)}</tbody>
    </table>`)}
    ${hide && html`<button class="more" onClick=${() => setAll(true)}>Show ${steady} more healthy, synced stacks</button>`}
  </section>`;
}

const rank = (environment) => (environment === "previews") - (environment === "production");
const textOf = (stack) => [stack.name, environmentOf(stack), stack.urls, stack.runtime, stack.sync, ...stack.services.map((service) => service.image)].join(" ").toLowerCase();

// The links prop re-renders a row when the target of its links changes.
const Row = memo(({ stack }) => html`<tr>
  <th scope="row"><a href="#/stacks/${encodeURIComponent(stack.name)}">${stack.name}</a><${Sites} stack=${stack} /></th>
  <td><${StatusBadge} word=${stack.runtime} /></td>
  <td><${StatusBadge} word=${stack.sync} /></td>
  <td data-label="replicas">${stack.replicas.well}<span class="muted">/${stack.replicas.of}</span></td>
  <td><${Commit} stack=${stack} /></td>
  <td class="last"><span>${lastRollout(stack)}</span> <${PullRequest} stack=${stack} subject=${stack.rollout?.subject} /></td>
</tr>`);

// lastRollout summarizes the last rollout like `gitswarm status`.
export function lastRollout(stack) {
  const { rollout } = stack;
  if (stack.removing) return "being removed";
  if (!rollout) return "–";
  const when = ago(rollout.over), revision = shortRevision(rollout.revision);
  switch (rollout.phase) {
    case "rolled-back": return `rolled back ${revision} ${when}`;
    case "failed": return `failed ${revision} ${when}`;
    case "paused": return `paused at ${revision}`;
    case "waiting": return `waiting to roll out ${revision}`;
    case "rolling-back": return `rolling back ${revision}`;
  }
  return `${when} ${attribution(rollout)}`.trim();
}

export function attribution(rollout) {
  if (rollout.operator) return rollout.operator;
  return rollout.author ? `by ${rollout.author}: ${rollout.subject}` : rollout.subject ?? "";
}
