// @ts-nocheck
// The Metrics tab: the HTTP requests and resource usage of each service.
import { html, ErrorMessage } from "./view.js";
import { usePolling } from "./answer.js";
import { bytes } from "./bytes.js";
import { binarySteps, Chart } from "./chart.js";

const round = (value) => Number(value.toFixed(value < 1 ? 3 : 1));
const rate = { top: 1, format: (value) => `${round(value)}/s` };
const bandwidth = { top: 1024, steps: binarySteps, format: (value) => `${bytes(value)}/s` };
const httpMetrics = [
  { name: "Requests", field: "requests", ...rate },
  { name: "Errors (5xx)", field: "errors", ...rate },
  { name: "Latency (95th percentile)", field: "latency", top: 0.01, sparse: true, format: (value) => (value < 1 ? `${round(value * 1000)} ms` : `${round(value)} s`) },
];
const resourceMetrics = [
  { name: "CPU", field: "cpu", top: 0.04, format: (value) => `${round(value)} cores` },
  { name: "Memory", field: "memory", top: 2 ** 20, steps: binarySteps, format: bytes },
  { name: "Network received", field: "received", ...bandwidth },
  { name: "Network sent", field: "sent", ...bandwidth },
];

export function Usage({ stack, argument: selected = "" }) {
  const path = `stacks/${encodeURIComponent(stack.name)}/usage`;
  const [usage, problem] = usePolling(`v1/${path}`, 15);
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  if (!usage) return html`<p class="muted">Loading…</p>`;
  const isCronJob = (name) => stack.services.some((service) => service.starts && service.id === `${stack.name}/${name}`); // runs are not sampled
  const all = Object.entries(usage.services).filter(([name]) => !isCronJob(name)).map(([name, points], color) => ({ name, points, color }));
  const lines = all.filter((line) => line.points.length && (!selected || line.name === selected));
  const served = lines.filter((line) => line.points.some((point) => point.requests));
  const select = ({ target: { value } }) => { location.hash = `#/${path}${value && `/${value}`}`; };
  return html`<section aria-label="Metrics">
    <div class="line tools">
      <label>Service <select value=${selected} onChange=${select}><option value="">all</option>${all.map(({ name }) => html`<option value=${name}>${name}</option>`)}</select></label>
      <span class="muted">Up to 30 minutes, summed over all replicas</span>
      ${usage.missing > 0 && html`<span class="wait">No data from ${usage.missing} ${usage.missing > 1 ? "nodes" : "node"}</span>`}
    </div>
    <${Charts} metrics=${httpMetrics} lines=${served} empty="No HTTP requests through the reverse proxy in this period." />
    <${Charts} metrics=${resourceMetrics} lines=${lines} empty="No samples yet. Nodes take one every 15 seconds." />
  </section>`;
}

export const Charts = ({ metrics, lines, empty }) => (lines.length
  ? html`<div class="usage of-${metrics.length}">${metrics.map((metric) => html`<${Chart} key=${metric.name} metric=${metric} lines=${lines} />`)}</div>`
  : html`<p class="empty">${empty}</p>`);
