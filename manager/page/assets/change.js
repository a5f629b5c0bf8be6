// One change with all of its stacks. Commit statuses link to this page.
import { html, ErrorMessage, StatusBadge } from "./view.js";
import { formatDateTime } from "./time.js";
import { live } from "./live.js";
import { usePolling } from "./answer.js";
import { Comparison } from "./comparison.js";
import { Entry } from "./history.js";
import { Commit } from "./links.js";
import { linkTo, ListPage } from "./list-page.js";

const eagerComparisons = 5; // a change can have hundreds of stacks

/** @param {{ names: string[] }} props */
export function ChangePage({ names: [id] }) {
  const [change, problem] = usePolling(`v1/changes/${encodeURIComponent(id)}`, 2);
  return html`<${ListPage} title="Change ${id}" intro=${change?.summary}>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${change && html`<${Details} change=${change} />`}
  <//>`;
}

/** @param {{ change: API.ChangeRecord }} props */
function Details({ change }) {
  const { source, revision } = change;
  return html`<dl class="facts">
      <div><dt>Outcome</dt><dd><${StatusBadge} word=${change.outcome} /></dd></div>
      <div><dt>Kind</dt><dd>${change.kind}</dd></div>
      <div><dt>By</dt><dd>${change.by ?? "the cluster"}</dd></div>
      ${revision && html`<div><dt>Revision</dt><dd><${Commit} stack=${{ source }} revision=${revision} /></dd></div>`}
      <div><dt>Began</dt><dd>${formatDateTime(change.began)}</dd></div>
    </dl>
    ${change.refusal && html`<p class="bad">${change.refusal}</p>`}
    ${!change.stacks?.length && html`<p class="muted">No stack was changed.</p>`}
    ${change.stacks?.map((entry, i) => {
      const name = entry.stack, stack = live.stacks.get(name);
      return html`<section key=${name}>
        <h2>${stack ? html`<a href=${linkTo("stacks", name)}>${name}</a>` : name}</h2>
        <ol class="history"><${Entry} stack=${stack ?? { name, source }} entry=${entry} /></ol>
        ${stack && !entry.removes && html`<${Comparison} stack=${name} change=${entry.change} outcome=${entry.outcome} eager=${i < eagerComparisons} />`}
      </section>`;
    })}`;
}
