// @ts-nocheck
// A time series chart. Its legend shows the newest values, or those under the pointer.
import { html, useEffect, useRef, useState } from "./view.js";
import { formatTime } from "./time.js";
import { loadStyle } from "./lazy.js";
import UPlot from "uplot";

await loadStyle("vendor/uplot.css");

const height = 170, minSeconds = 300, colors = 6;
export const binarySteps = Array.from({ length: 50 }, (_, power) => 2 ** power);

// Chart draws one field of each line's points. metric has the name, field and format, and optionally the
// axis's lowest maximum (top) and tick distances (steps). All lines have the same timestamps.
export function Chart({ metric, lines }) {
  const box = useRef(), plot = useRef();
  const [index, setIndex] = useState(null);
  const { points } = lines[0], shape = `${metric.top} ${lines.map((line) => line.name)}`;
  const values = lines.map((line) => line.points.map((point) => point[metric.field] ?? null));
  useEffect(() => {
    const container = box.current, dark = matchMedia("(prefers-color-scheme: dark)");
    const chart = plot.current = new UPlot(optionsOf(container, metric, lines, setIndex), null, container);
    const observer = new ResizeObserver(() => chart.setSize({ width: container.clientWidth, height }));
    observer.observe(container);
    dark.onchange = () => chart.redraw();
    return () => { dark.onchange = null; observer.disconnect(); chart.destroy(); };
  }, [shape]);
  useEffect(() => { plot.current.setData([points.map((point) => Date.parse(point.at) / 1000), ...values]); }, [shape, points]);
  return html`<figure>
    <figcaption><strong>${metric.name}</strong> <span class="muted">${points[index] && formatTime(points[index].at)}</span></figcaption>
    <div class="plot" ref=${box} aria-hidden="true"></div>
    <ul class="series">${lines.map((line, i) => {
      const value = values[i].at(index ?? -1);
      return html`<li><span class="w${line.color % colors}">${line.name}</span> ${Number.isFinite(value) ? metric.format(value) : "–"}</li>`;
    })}</ul>
  </figure>`;
}

function optionsOf(container, metric, lines, setIndex) {
  const color = (name, alpha = "") => () => getComputedStyle(container).getPropertyValue(name) + alpha;
  const axis = { stroke: color("--muted"), font: "11px system-ui, sans-serif", ticks: { show: false }, grid: { stroke: color("--line"), width: 1 } };
  return {
    width: container.clientWidth, height, legend: { show: false }, padding: [10, 16, 0, 0],
    cursor: { y: false, drag: { x: false }, sync: { key: "charts" } },
    hooks: { setCursor: [(chart) => setIndex(chart.cursor.idx)] },
    scales: {
      x: { range: ({ data: [times] }) => (times?.length ? [Math.min(times[0], times.at(-1) - minSeconds), times.at(-1)] : [0, minSeconds]) },
      y: { range: (_, __, max) => [0, max > metric.top ? max * 1.1 : metric.top] },
    },
    axes: [
      { ...axis, size: 26, incrs: [60, 120, 300, 600, 900, 1800], values: (_, times) => times.map((time) => formatTime(time * 1000).slice(0, -3)) },
      { ...axis, size: 76, ...(metric.steps && { incrs: metric.steps }), values: (_, ticks) => ticks.map((tick) => metric.format(tick)) },
    ],
    series: [{}, ...lines.map((line) => ({
      stroke: color(`--w${line.color % colors}`), fill: color(`--w${line.color % colors}`, "12"), width: 1.75,
      points: { show: metric.sparse || undefined, size: 3, space: 1000 },
    }))],
  };
}
