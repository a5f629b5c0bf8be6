// The charts of a node: the whole host, and the services that used its memory and CPU.
import { useMemo } from "preact/hooks";
import { html, ErrorMessage, useState } from "./view.js";
import { live } from "./live.js";
import { useQuery } from "./answer.js";
import { bytes } from "./bytes.js";
import { Chart, Charts, colors } from "./chart.js";
import { MarkerKey, markersOf, Timeline } from "./markers.js";
import { cores, cpu, hostMetrics, memory } from "./metrics.js";
import { metricsLink, parseSelection, RangePicker, selectionLink, useTimes } from "./time-range.js";
import { OlderLeader, Unavailable } from "./unavailable.js";

/** @import { Frame, Line } from "./chart.js" */

const memoryByService = { ...memory, name: "Memory by service" }, cpuByService = { ...cpu, name: "CPU by service" };
const firstRows = 10;

/** @param {{ node: API.Node, argument?: string }} props */
export function NodeUsage({ node, argument }) {
  const selection = parseSelection(argument), { times, changed } = useTimes(selection);
  const [usage, problem] = useQuery("v1/usage", { node: node.id, ...times }, `${changed} ${node.state}`);
  const range = usage?.range, points = usage?.nodes[node.id] ?? [];
  const markers = useMemo(() => (range ? markersOf(range) : []), [range]);
  /** @type {import("./time-range.js").LinkTo} */
  const linkTo = (other) => selectionLink(`machines/${encodeURIComponent(node.hostname)}`, other);
  const frame = { range, markers, linkTo };
  return html`<section class="metrics" aria-labelledby="usage">
    <h2 id="usage">Usage</h2>
    <div class="line tools"><${RangePicker} range=${selection} times=${times} linkTo=${linkTo} /></div>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${usage && !range && html`<${OlderLeader} />`}
    ${range && html`<${Unavailable} nodes=${range.unavailable} />`}
    ${range && (points.length ? html`
      <p class="line key muted"><${MarkerKey} markers=${markers} /><span>Drag over a chart to zoom in.</span></p>
      <${Charts} metrics=${hostMetrics} lines=${[{ name: "used", color: 0, points, total: hostTotal(points) }]} frame=${frame} />
      <${ServiceCharts} services=${usage.services} frame=${frame} />
      <${ServiceTable} totals=${range.totals} selection=${selection} />
      <${Timeline} markers=${markers} step=${range.step} linkTo=${linkTo} />`
    : html`<p class="empty">No samples in this range.</p>`)}
  </section>`;
}

/**
 * hostTotal returns the averages and peaks of a host's points.
 * @param {API.NodePoint[]} points
 * @returns {API.NodePoint}
 */
function hostTotal(points) {
  const mean = (/** @type {"cpu" | "memory" | "disk"} */ field) => points.reduce((sum, point) => sum + point[field], 0) / points.length;
  const peak = (/** @type {"cpuPeak" | "memoryPeak"} */ field) => Math.max(...points.map((point) => point[field] ?? 0));
  return {
    ...points[points.length - 1],
    cpu: mean("cpu"), memory: mean("memory"), disk: mean("disk"), cpuPeak: peak("cpuPeak"), memoryPeak: peak("memoryPeak"),
  };
}

/**
 * ServiceCharts draws as many of the largest services as there are colors. One that is in both charts keeps its color.
 * @param {{ services: API.NodeUsage["services"], frame: Frame }} props
 */
function ServiceCharts({ services = {}, frame }) {
  const all = Object.entries(services).map(([name, points]) => ({ name, points: points ?? [], total: frame.range.totals[name] }));
  const largest = (/** @type {"memoryPeak" | "cpu"} */ field) => all
    .toSorted((a, b) => (b.total?.[field] ?? 0) - (a.total?.[field] ?? 0)).slice(0, colors);
  const byMemory = largest("memoryPeak"), byCPU = largest("cpu");
  const free = byMemory.flatMap((line, color) => (byCPU.includes(line) ? [] : [color]));
  /** @type {Line[]} */
  const cpuLines = byCPU.map((line) => ({ ...line, color: byMemory.includes(line) ? byMemory.indexOf(line) : free.shift() ?? 0 }));
  return all.length > 0 && html`<div class="charts halves">
    <${Chart} metric=${memoryByService} lines=${byMemory.map((line, color) => ({ ...line, color }))} frame=${frame} />
    <${Chart} metric=${cpuByService} lines=${cpuLines} frame=${frame} />
  </div>`;
}

/** @type {Record<string, (total: API.ServicePoint) => string | number>} */
const columns = {
  "Peak memory": (total) => bytes(total.memoryPeak),
  Memory: (total) => bytes(total.memory),
  "Peak CPU": (total) => cores(total.cpuPeak ?? 0),
  CPU: (total) => cores(total.cpu ?? 0),
  Restarts: (total) => total.restarts ?? 0,
  "OOM kills": (total) => total.oomKills ?? 0,
};

/** @param {{ totals: API.UsageRange["totals"], selection: import("./time-range.js").TimeRange }} props */
function ServiceTable({ totals, selection }) {
  const [all, setAll] = useState(false);
  const rows = Object.entries(totals)
    .filter(([, total]) => total.memory !== undefined) // the others only had requests at this node's reverse proxy
    .sort(([, a], [, b]) => (b.memoryPeak ?? 0) - (a.memoryPeak ?? 0));
  const link = (/** @type {string} */ id) => {
    const [stack, service] = id.split("/");
    return live.stacks.has(stack) ? html`<a href=${metricsLink(stack, { ...selection, service })}>${id}</a>` : id;
  };
  return rows.length > 0 && html`<table class="figures" aria-label="Usage by service">
      <thead><tr><th>Service</th>${Object.keys(columns).map((name) => html`<th>${name}</th>`)}</tr></thead>
      <tbody>${(all ? rows : rows.slice(0, firstRows)).map(([id, total]) => html`<tr key=${id}>
        <th scope="row">${link(id)}</th>
        ${Object.entries(columns).map(([name, cell]) => html`<td data-label=${name}>${cell(total)}</td>`)}
      </tr>`)}</tbody>
    </table>
    ${!all && rows.length > firstRows && html`
      <button class="more" onClick=${() => setAll(true)}>Show all ${rows.length} services</button>`}`;
}
