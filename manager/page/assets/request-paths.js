// The slowest and the most often failing paths of a time range, from the access log.
import { html, ErrorMessage } from "./view.js";
import { useQuery } from "./answer.js";
import { duration, share } from "./metrics.js";
import { Unavailable } from "./unavailable.js";

/** @type {Record<string, (path: API.PathUsage) => string>} */
const slowColumns = {
  Mean: (path) => duration(path.mean),
  Slowest: (path) => duration(path.max),
  Requests: (path) => path.requests.toLocaleString(),
};

/** @type {Record<string, (path: API.PathUsage) => string>} */
const failingColumns = {
  Errors: (path) => path.errors.toLocaleString(),
  Failed: (path) => share(path.errors / path.requests),
  Requests: slowColumns.Requests,
};

/** @param {{ stack: string, query: { since: string, until?: string, service: string }, changed: unknown }} props */
export function RequestPaths({ stack, query, changed }) {
  const [paths, problem] = useQuery(`v1/stacks/${encodeURIComponent(stack)}/paths`, query, changed);
  return html`<section aria-labelledby="paths">
    <h2 id="paths" tabindex="-1">Slow and failing paths</h2>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${paths && html`<${Unavailable} nodes=${paths.unavailable} />
      <div class="paths">
        <${PathTable} title="Slowest" paths=${paths.slowest} columns=${slowColumns}
          empty="No requests were recorded in this range." />
        <${PathTable} title="Most often failing" paths=${paths.failing} columns=${failingColumns}
          empty="No request failed in this range." />
      </div>`}
  </section>`;
}

/** @param {{ title: string, paths: API.PathUsage[] | null, columns: typeof slowColumns, empty: string }} props */
function PathTable({ title, paths, columns, empty }) {
  if (!paths?.length) return html`<p class="empty">${empty}</p>`;
  return html`<table class="figures" aria-label="${title} paths">
    <thead><tr><th>${title}</th>${Object.keys(columns).map((name) => html`<th>${name}</th>`)}</tr></thead>
    <tbody>${paths.map((path) => html`<tr>
      <th scope="row"><code>${path.path}</code> <small class="muted">${path.service}</small></th>
      ${Object.entries(columns).map(([name, cell]) => html`<td data-label=${name.toLowerCase()}>${cell(path)}</td>`)}
    </tr>`)}</tbody>
  </table>`;
}
