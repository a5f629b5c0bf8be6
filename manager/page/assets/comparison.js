// Compares the memory, latency and errors of a stack's services before and after a change.
import { html, ErrorMessage, StatusBadge, useState, useTick } from "./view.js";
import { formatDuration } from "./time.js";
import { useQuery } from "./answer.js";
import { loadStyle } from "./lazy.js";
import { Table } from "./list-page.js";
import { compared } from "./metrics.js";
import { between, metricsLink } from "./time-range.js";
import { Unavailable } from "./unavailable.js";

await loadStyle("usage.css");

const refreshSeconds = 60;
const minMargin = 15 * 60_000; // what the charts show at least, before and after the change
const metrics = /** @type {(keyof typeof compared)[]} */ (Object.keys(compared));

/**
 * Every node answers a comparison, so one that is not eager waits until the user asks for it.
 * @param {{ stack: string, change: string, outcome?: string, eager: boolean }} props
 */
export function Comparison({ stack, change, outcome, eager }) {
  const [wanted, setWanted] = useState(eager);
  const changed = `${outcome} ${Math.floor(useTick(refreshSeconds) / refreshSeconds / 1000)}`;
  const [usage, problem] = useQuery(wanted ? `v1/stacks/${encodeURIComponent(stack)}/usage` : undefined, { change }, changed);
  if (!wanted) return html`<button class="more" onClick=${() => setWanted(true)}>Compare ${stack} before and after</button>`;
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  return usage?.comparison && html`<${Result} stack=${stack} comparison=${usage.comparison} />`;
}

/** @param {{ stack: string, comparison: API.UsageComparison }} props */
function Result({ stack, comparison: { change, before, after, services, unavailable } }) {
  if (!services?.length && !unavailable?.length) return null;
  const at = Date.parse(change.at);
  const around = between(Math.min(Date.parse(before.since), at - minMargin), Math.max(Date.parse(after.until), at + minMargin));
  const length = (/** @type {API.Window} */ { since, until }) => formatDuration(Date.parse(until) - Date.parse(since));
  /** @type {Record<string, (row: API.ServiceComparison) => unknown>} */
  const columns = { Service: ({ service }) => html`<a href=${metricsLink(stack, { ...around, service })}>${service}</a>` };
  for (const metric of metrics) columns[compared[metric].name] = (row) => describe(row[metric], compared[metric].format);
  return html`<div class="comparison">
    <div class="line">
      <h3>Before and after</h3>
      <span class="muted">${after.since === after.until
        ? "The time after the change is compared once it has ended."
        : `The ${length(before)} before the change, and the ${length(after)} after it.`}</span>
      <a class="action actions" href=${metricsLink(stack, around)}>Charts around this change</a>
    </div>
    <${Unavailable} nodes=${unavailable} />
    <${Table} rows=${services ?? []} columns=${columns} empty="Too little data."
      keyOf=${(/** @type {API.ServiceComparison} */ row) => row.service} />
  </div>`;
}

/** @param {API.ComparedMetric} metric @param {(value: number) => string} format */
function describe({ before, after, verdict }, format) {
  const values = [before, after].map((value) => (value === undefined ? "?" : format(value))).join(" → ");
  if (verdict === "unknown") return html`${(before ?? after) !== undefined && values}<small>too little data</small>`;
  if (verdict === "similar") return html`${values}<small>similar</small>`;
  return html`${values}<small><${StatusBadge} word=${verdict} tone=${verdict === "higher" ? "bad" : "good"} /></small>`;
}
