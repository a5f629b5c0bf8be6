// A time series chart. Its legend shows the values of the whole range, or those under the pointer.
import { useMemo } from "preact/hooks";
import UPlot from "uplot";
import { html, useLayoutEffect, useRef, useState } from "./view.js";
import { formatDateTime, formatTime } from "./time.js";
import { loadStyle } from "./lazy.js";
import { drawMarkers } from "./markers.js";
import { between } from "./time-range.js";

await Promise.all([loadStyle("vendor/uplot.css"), loadStyle("usage.css")]);

/**
 * @import { Field, Metric, Point } from "./metrics.js"
 * @import { Marker } from "./markers.js"
 * @import { LinkTo } from "./time-range.js"
 * @typedef {{ name: string, color: number, points: Point[], total?: Point }} Line
 * @typedef {{ range: API.UsageRange, markers: Marker[], linkTo: LinkTo }} Frame
 *   what the charts of a page share
 */

export const colors = 6;
const height = 170, axisWidth = 72, rightPadding = 16; // .markers in usage.css has the same margins
const minDrag = 8; // pixels; less is a click

/** @param {{ metric: Metric, lines: Line[], frame: Frame }} props */
export function Chart({ metric, lines, frame }) {
  const box = useRef(/** @type {HTMLElement | null} */ (null)), plot = useRef(/** @type {UPlot | null} */ (null));
  const [index, setIndex] = useState(/** @type {number | null} */ (null));
  const { range, markers } = frame, latest = useRef(frame);
  latest.current = frame;
  const shape = lines.map((line) => `${line.name} ${line.color}`).join();
  const columns = useMemo(() => lines.map((line) => alignPoints(line.points, range)), [shape, range]);
  const symbols = useMemo(() => drawMarkers(markers, range, metric), [markers, range]);

  useLayoutEffect(() => {
    const container = /** @type {HTMLElement} */ (box.current), dark = matchMedia("(prefers-color-scheme: dark)");
    const options = optionsOf(container, metric, lines, () => latest.current.range, setIndex);
    const chart = plot.current = new UPlot(options, undefined, container);
    selectByDragging(chart, (since, until) => { location.hash = latest.current.linkTo(between(since, until)); });
    const observer = new ResizeObserver(() => {
      if (container.clientWidth !== chart.width) chart.setSize({ width: container.clientWidth, height });
    });
    observer.observe(container);
    dark.onchange = () => chart.redraw();
    return () => { dark.onchange = null; observer.disconnect(); chart.destroy(); };
  }, [shape]);
  useLayoutEffect(() => {
    const times = columns[0].map((_, i) => stepStart(range, i + 0.5));
    const series = columns.flatMap((points) => strokesOf(metric)
      .map(({ field }) => points.map((point) => valueOf(point, field, metric))));
    plot.current?.setData([times, ...series]);
  }, [columns]);

  const at = index === null ? undefined : stepStart(range, index);
  return html`<figure>
    <figcaption>
      <strong>${metric.name}</strong>
      <span class="muted">${at ? (range.step < 60 ? formatTime : formatDateTime)(at) : metric.total ?? "average"}</span>
    </figcaption>
    <div class="chart" aria-hidden="true"><div class="plot" ref=${box}></div><div class="markers">${symbols}</div></div>
    <ul class="series">${lines.map((line, i) => html`<li>
      <span class="w${line.color % colors}">${line.name}</span> ${legendOf(index === null ? line.total : columns[i][index], metric)}
    </li>`)}</ul>
  </figure>`;
}

/** @param {API.UsageRange} range @param {number} index */
const stepStart = (range, index) => Date.parse(range.since) + index * range.step * 1000;

/**
 * alignPoints returns one element for each step of the range, which is undefined in a gap.
 * @param {Point[]} points @param {API.UsageRange} range
 */
function alignPoints(points, range) {
  const indexOf = (/** @type {string} */ at) => Math.round((Date.parse(at) - Date.parse(range.since)) / range.step / 1000);
  const byIndex = new Map(points.map((point) => [indexOf(point.at), point]));
  return Array.from({ length: indexOf(range.until) }, (_, i) => byIndex.get(i));
}

/** @param {Point | undefined} point @param {Field} field @param {Metric} metric */
const valueOf = (point, field, { zeroWith }) => point?.[field] ?? (zeroWith && point?.[zeroWith] !== undefined ? 0 : null);

/** @param {Point | undefined} point @param {Metric} metric */
function legendOf(point, metric) {
  const value = valueOf(point, metric.field, metric);
  if (value === null) return "–";
  const note = (/** @type {string} */ text, /** @type {Field | undefined} */ field) => {
    const other = field && point?.[field];
    return other ? html` <small class="muted">${text} ${metric.format(other)}</small>` : "";
  };
  return [metric.format(value), note("peak", metric.peak), note("of", metric.limit)];
}

/**
 * strokesOf returns what is drawn for each line.
 * @param {Metric} metric
 * @returns {{ field: Field, width: number, alpha?: string, fill?: string, dash?: number[] }[]}
 */
const strokesOf = ({ field, peak, limit }) => [
  { field, width: 1.5, fill: "12" },
  ...(peak ? [{ field: peak, width: 1, alpha: "80" }] : []),
  ...(limit ? [{ field: limit, width: 1, dash: [6, 4] }] : []),
];

/**
 * isolated returns the indexes of the values between two gaps. No line shows them, so they get a dot.
 * @param {ArrayLike<number | null | undefined>} values
 */
const isolated = (values) => Array.from(values)
  .flatMap((value, i) => (value !== null && (values[i - 1] ?? values[i + 1] ?? null) === null ? [i] : []));

const days = new Intl.DateTimeFormat([], { month: "short", day: "numeric" });
const clock = new Intl.DateTimeFormat([], { timeStyle: "short", hourCycle: "h23" });

/** @param {number} time */
function formatTick(time) {
  const date = new Date(time), midnight = date.getHours() === 0 && date.getMinutes() === 0;
  return (midnight ? days : clock).format(date);
}

const tickDistances = [1, 2, 5, 10, 15, 30, ...[1, 2, 3, 6, 12, 24, 48, 120, 168, 240].map((hours) => hours * 60)]
  .map((minutes) => minutes * 60_000);

/**
 * @param {HTMLElement} container @param {Metric} metric @param {Line[]} lines
 * @param {() => API.UsageRange} range @param {(index: number | null) => void} setIndex
 * @returns {UPlot.Options}
 */
function optionsOf(container, metric, lines, range, setIndex) {
  const color = (/** @type {string} */ name, alpha = "") => () => getComputedStyle(container).getPropertyValue(name) + alpha;
  const axis = { stroke: color("--muted"), font: "11px system-ui, sans-serif", ticks: { show: false } };
  return {
    width: container.clientWidth, height, ms: 1, legend: { show: false }, padding: [18, rightPadding, 0, 0],
    cursor: { y: false, drag: { x: false, setScale: false }, points: { show: false }, sync: { key: "charts" } },
    hooks: { setCursor: [(chart) => setIndex(chart.cursor.idx ?? null)] },
    scales: {
      x: { range: () => [Date.parse(range().since), Date.parse(range().until)] },
      y: { range: (_, __, max) => [0, max > metric.top ? max * 1.05 : metric.top] },
    },
    axes: [
      { ...axis, size: 26, gap: 9, grid: { show: false }, incrs: tickDistances, values: (_, times) => times.map(formatTick) },
      {
        ...axis, size: axisWidth, grid: { stroke: color("--line"), width: 1 }, ...(metric.steps && { incrs: metric.steps }),
        values: (_, ticks) => ticks.map((tick) => metric.format(tick)),
      },
    ],
    series: [{}, ...lines.flatMap((line) => strokesOf(metric).map(({ width, alpha, fill, dash }) => {
      const name = `--w${line.color % colors}`;
      /** @type {UPlot.Series.Points} */
      const points = { show: false, size: 3, fill: color(name), filter: (chart, i) => isolated(chart.data[i]) };
      return { width, dash, points, stroke: color(name, alpha), fill: fill && color(name, fill) };
    }))],
  };
}

/**
 * selectByDragging reports the times between which a mouse or a finger was dragged. uPlot only handles a mouse.
 * @param {UPlot} chart @param {(since: number, until: number) => void} onSelect
 */
function selectByDragging(chart, onSelect) {
  const { over } = chart;
  let start = 0;
  /** @param {PointerEvent} event */
  const position = (event) => Math.min(Math.max(event.clientX - over.getBoundingClientRect().left, 0), over.clientWidth);
  /** @param {number} end */
  const show = (end) => chart.setSelect(
    { left: Math.min(start, end), width: Math.abs(end - start), top: 0, height: over.clientHeight }, false);
  over.onpointerdown = (event) => {
    if (event.button !== 0) return;
    start = position(event);
    over.setPointerCapture(event.pointerId);
  };
  over.onpointermove = (event) => over.hasPointerCapture(event.pointerId) && show(position(event));
  over.onpointerup = (event) => {
    const end = position(event);
    if (!over.hasPointerCapture(event.pointerId) || Math.abs(end - start) < minDrag) return;
    onSelect(chart.posToVal(Math.min(start, end), "x"), chart.posToVal(Math.max(start, end), "x"));
  };
  over.onlostpointercapture = () => show(start);
}

/**
 * Charts draws a chart for each metric that has lines.
 * @param {{ metrics: Metric[], lines: Line[], frame: Frame }} props
 */
export const Charts = ({ metrics, lines, frame }) => html`<div class="charts">${metrics.map((metric) => {
  const shown = lines.filter((line) => !metric.optional || line.points.some((point) => point[metric.field]));
  return shown.length > 0 && html`<${Chart} key=${metric.name} metric=${metric} lines=${shown} frame=${frame} />`;
})}</div>`;
