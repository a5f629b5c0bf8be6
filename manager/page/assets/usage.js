// What the containers of a stack use: processor, memory and network, as small charts.
import { html, Missing, useEffect, useRef, useState } from "./view.js";
import { ask } from "./ask.js";
import { bytes } from "./bytes.js";

const every = 3000, mostKept = 100; // five minutes
const kinds = [
  { name: "CPU", sum: "cpuSeconds", rate: true, write: (value) => `${(value ?? 0).toFixed(2)} cores` },
  { name: "Memory", sum: "memory", write: bytes },
  { name: "Received", sum: "received", rate: true, write: (value) => `${bytes(value)}/s` },
  { name: "Sent", sum: "sent", rate: true, write: (value) => `${bytes(value)}/s` },
];

export function Usage({ stack }) {
  const [points, problem] = usePoints(stack.name);
  if (problem) return html`<${Missing} problem=${problem} />`;
  return html`<section aria-label="Usage" class="usage">
    ${kinds.map((kind) => html`<${Chart} key=${kind.name} kind=${kind} points=${points.filter((point) => kind.name in point)} />`)}
    ${points.length < 2 && html`<p class="muted" role="status">Measuring…</p>`}
  </section>`;
}

// usePoints asks again and again while somebody looks, and adds the tasks up.
function usePoints(target) {
  const [points, setPoints] = useState([]);
  const [problem, setProblem] = useState(null);
  useEffect(() => {
    const leave = new AbortController();
    let before = new Map(), timer = 0;
    const measure = async () => {
      try {
        if (!document.hidden) {
          const usages = await ask("v1/stats", { target }, leave.signal);
          const point = sumOf(usages, before);
          before = new Map(usages.map((usage) => [usage.task, usage]));
          setPoints((known) => [...known, point].slice(-mostKept));
          setProblem(null);
        }
      } catch (failed) {
        if (leave.signal.aborted) return;
        setProblem(failed);
      }
      timer = setTimeout(measure, every);
    };
    measure();
    return () => { leave.abort(); clearTimeout(timer); };
  }, [target]);
  return [points, problem];
}

// sumOf adds up what all tasks use now. What only grows is compared with the last answer; a
// task that was not in it begins to count with the next one.
function sumOf(usages, before) {
  const point = { at: Math.max(Date.now(), ...usages.map((usage) => Date.parse(usage.at))) / 1000 };
  for (const { name, sum, rate } of kinds) {
    if (rate && !before.size) continue;
    point[name] = usages.reduce((all, usage) => {
      if (!rate) return all + usage[sum];
      const last = before.get(usage.task);
      const seconds = last && (Date.parse(usage.at) - Date.parse(last.at)) / 1000;
      return seconds > 0 ? all + Math.max(0, usage[sum] - last[sum]) / seconds : all;
    }, 0);
  }
  return point;
}

// Chart draws a line. uPlot is loaded once a chart is looked at.
function Chart({ kind, points }) {
  const times = points.map((point) => point.at), values = points.map((point) => point[kind.name]);
  const box = useRef(), plot = useRef();
  useEffect(() => {
    const place = box.current;
    const dark = matchMedia("(prefers-color-scheme: dark)");
    dark.onchange = () => plot.current?.redraw();
    let gone = false, watch;
    load().then((UPlot) => {
      if (gone) return;
      const colour = (name) => () => getComputedStyle(place).getPropertyValue(name);
      plot.current = new UPlot({
        width: place.clientWidth, height: 90, cursor: { show: false }, legend: { show: false }, padding: [6, 0, 0, 0],
        scales: { y: { range: (_, __, most) => [0, most > 0 ? most * 1.15 : 1] } }, axes: [{ show: false }, { show: false }],
        series: [{}, { stroke: colour("--accent"), width: 1.5, fill: colour("--shade"), points: { show: false } }],
      }, [[], []], place);
      watch = new ResizeObserver(() => plot.current.setSize({ width: place.clientWidth, height: 90 }));
      watch.observe(place);
    });
    return () => { gone = true; dark.onchange = null; watch?.disconnect(); plot.current?.destroy(); };
  }, []);
  useEffect(() => plot.current?.setData([times, values]), [times.at(-1), plot.current]);
  const last = values.at(-1);
  return html`<figure>
    <figcaption><span class="muted">${kind.name}</span> <strong>${last === undefined ? "–" : kind.write(last)}</strong></figcaption>
    <div ref=${box} aria-hidden="true"></div>
  </figure>`;
}

let loaded;

function load() {
  if (!loaded) document.head.append(Object.assign(document.createElement("link"), { rel: "stylesheet", href: "vendor/uplot.css" }));
  return loaded ??= import("./vendor/uplot.mjs").then((module) => module.default);
}
