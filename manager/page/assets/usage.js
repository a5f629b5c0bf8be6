// The Metrics tab: the HTTP requests and resource usage of each service, for up to 30 days.
import { useMemo } from "preact/hooks";
import { html, ErrorMessage } from "./view.js";
import { useQuery } from "./answer.js";
import { logsPath } from "./paths.js";
import { Charts } from "./chart.js";
import { MarkerKey, markersOf, Regressions, Timeline } from "./markers.js";
import { httpMetrics, resourceMetrics } from "./metrics.js";
import { RequestPaths } from "./request-paths.js";
import { metricsLink, parseSelection, RangePicker, useTimes } from "./time-range.js";
import { OlderLeader, Unavailable } from "./unavailable.js";

/** @param {{ stack: API.Stack, argument?: string }} props */
export function Usage({ stack, argument }) {
  const selection = parseSelection(argument), { service } = selection, { times, changed } = useTimes(selection);
  const [usage, problem] = useQuery(`v1/stacks/${encodeURIComponent(stack.name)}/usage`, times, changed);
  const range = usage?.range;
  const markers = useMemo(() => (range ? markersOf(range, service) : []), [range, service]);
  /** @type {import("./time-range.js").LinkTo} */
  const linkTo = (other) => metricsLink(stack.name, { ...other, service });

  // Services that have been removed come last, so that the others keep their color in every range.
  const series = new Map(Object.entries(usage?.services ?? {}));
  const names = [...new Set([...(stack.services ?? []).map(({ id }) => id.split("/")[1]), ...series.keys(), service])].filter(Boolean);
  const lines = names
    .map((name, color) => ({ name, color, points: series.get(name) ?? [], total: range?.totals[name] }))
    .filter((line) => line.points.length && (!service || line.name === service));
  const served = lines.filter((line) => line.points.some((point) => point.requests));
  const select = (/** @type {{ target: HTMLSelectElement }} */ { target }) => {
    location.hash = metricsLink(stack.name, { ...selection, service: target.value });
  };
  const frame = { range, markers, linkTo };
  return html`<section class="metrics" aria-label="Metrics">
    <div class="line tools">
      <label>Service <select value=${service} onChange=${select}>
        <option value="">all</option>${names.map((name) => html`<option value=${name}>${name}</option>`)}
      </select></label>
      <${RangePicker} range=${selection} times=${times} linkTo=${linkTo} />
      <a class="action" href="#/${logsPath(`${stack.name}/${service}`, times)}">Logs of this range</a>
      ${served.length > 0 && html`<button onClick=${() => document.getElementById("paths")?.focus()}>Slow and failing paths</button>`}
    </div>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${!usage && !problem && html`<p class="muted">Loading…</p>`}
    ${usage && !range && html`<${OlderLeader} />`}
    ${range && html`
      <${Unavailable} nodes=${range.unavailable} />
      <${Regressions} markers=${markers} />
      ${lines.length ? html`
        <p class="line key muted"><${MarkerKey} markers=${markers} /><span>Drag over a chart to zoom in.</span></p>
        ${served.length
          ? html`<${Charts} metrics=${httpMetrics} lines=${served} frame=${frame} />`
          : html`<p class="empty">No HTTP requests through the reverse proxy in this range.</p>`}
        <${Charts} metrics=${resourceMetrics} lines=${lines} frame=${frame} />`
      : html`<p class="empty">No samples in this range. Nodes take one every 15 seconds, and keep them for 30 days.</p>`}
      ${served.length > 0 && html`<${RequestPaths} stack=${stack.name} query=${{ ...times, service }} changed=${changed} />`}
      <${Timeline} markers=${markers} step=${range.step} linkTo=${linkTo} />`}
  </section>`;
}
