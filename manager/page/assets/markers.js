// Changes, restarts and OOM kills: their markers on a chart, and the lists that say the same in words.
import { html, StatusBadge, useState } from "./view.js";
import { formatDateTime, shortRevision } from "./time.js";
import { compared } from "./metrics.js";
import { between } from "./time-range.js";

/** @typedef {API.UsageMarker & { time: string }} Marker time is formatted once, not for every chart, because that is slow */

const firstRows = 10, moreRows = 50;
const nouns = { change: "change", restart: "restart", oom: "OOM kill" };

/** @param {number} n @param {string} noun */
const count = (n, noun) => `${n} ${noun}${n === 1 ? "" : "s"}`;

/** @param {string | undefined} id */
const changeURL = (id) => id && `#/changes/${encodeURIComponent(id)}`;

/** @param {API.UsageMarker} marker */
function describe({ kind, service, count: n = 1, change, changeKind, revision, author, summary, outcome }) {
  if (kind !== "change") return `${service}: ${count(n, nouns[kind])}`;
  const name = change ?? (shortRevision(revision) || "Rollout");
  const text = `${name}${author ? ` by ${author}` : ""}: ${summary ?? changeKind ?? "rollout"}`;
  return outcome && outcome !== "succeeded" ? `${text} (${outcome})` : text;
}

/** @param {API.UsageMarker} marker */
const describeWithLink = (marker) => (marker.change
  ? html`<a href=${changeURL(marker.change)}>${describe(marker)}</a>`
  : describe(marker));

/**
 * markersOf returns the markers that concern a service, or all of them if service is empty.
 * @param {API.UsageRange} range @param {string} service
 * @returns {Marker[]}
 */
export const markersOf = (range, service = "") => (range.markers ?? [])
  .filter((marker) => !service || marker.kind === "change" || marker.service === service)
  .map((marker) => ({
    ...marker,
    time: formatDateTime(marker.at),
    regressions: marker.regressions?.filter((item) => !service || item.service === service),
  }));

/**
 * drawMarkers returns the markers of one chart. Those of one step share a symbol, which bounds their number.
 * They are for the pointer only: the keyboard has the Timeline, instead of the same links on every chart.
 * @param {Marker[]} markers @param {API.UsageRange} range @param {import("./metrics.js").Metric} metric
 */
export function drawMarkers(markers, range, metric) {
  const since = Date.parse(range.since), span = Date.parse(range.until) - since;
  const offset = (/** @type {API.UsageMarker} */ marker) => Date.parse(marker.at) - since;
  /** @param {Marker} marker */
  const regressed = (marker) => marker.regressions?.some((item) => metric.regressions?.includes(item.metric));
  const groups = Map.groupBy(markers, (marker) => `${marker.kind === "change"} ${Math.floor(offset(marker) / range.step / 1000)}`);
  return [...groups.values()].map((group) => {
    const main = group.find((marker) => regressed(marker) || marker.kind === "oom") ?? group[group.length - 1];
    const title = group.map((marker) => `${marker.time}  ${describe(marker)}`).join("\n");
    return html`<a class="marker ${main.kind} ${regressed(main) ? "regressed" : ""}" style=${{ left: `${100 * offset(main) / span}%` }}
      href=${changeURL(main.change)} title=${title} tabindex="-1">${regressed(main) && html`<b>${main.change}</b>`}</a>`;
  });
}

/** @param {API.UsageRegression} regression */
function describeRegression({ service, metric, before, after, earliest }) {
  const { name, format } = compared[metric];
  return html`<span>${service}: ${name.toLowerCase()} rose from ${format(before)} to <strong>${format(after)}</strong>.
    ${earliest && html` The cause may be any change since <a href=${changeURL(earliest)}>${earliest}</a>,${" "}
      because there is too little data between them.`}
  </span>`;
}

/** @param {{ markers: Marker[] }} props */
export function Regressions({ markers }) {
  const changes = markers.filter((marker) => marker.regressions?.length);
  return changes.length > 0 && html`<section class="regressions" aria-labelledby="regressions">
    <h2 id="regressions">Changes after which something got worse</h2>
    <ul class="findings">${changes.map((marker) => html`<li>
      <time class="muted" datetime=${marker.at}>${marker.time}</time>
      <strong>${describeWithLink(marker)}</strong>
      <div>${marker.regressions?.map(describeRegression)}</div>
    </li>`)}</ul>
  </section>`;
}

/**
 * Timeline lists the markers, newest first. A marker's time zooms in on it.
 * @param {{ markers: Marker[], step: number, linkTo: import("./time-range.js").LinkTo }} props
 */
export function Timeline({ markers, step, linkTo }) {
  const [limit, setLimit] = useState(firstRows), margin = 8 * step * 1000;
  const around = (/** @type {string} */ at) => linkTo(between(Date.parse(at) - margin, Date.parse(at) + margin));
  return markers.length > 0 && html`<section class="timeline" aria-labelledby="timeline">
    <h2 id="timeline">Timeline</h2>
    <ol class="findings">${markers.slice(-limit).reverse().map((marker) => html`<li>
      <a href=${around(marker.at)} title="Zoom in"><time datetime=${marker.at}>${marker.time}</time></a>
      <span>
        <i class="marker ${marker.kind}"></i>${describeWithLink(marker)}${" "}
        ${Boolean(marker.regressions?.length) && html`<${StatusBadge} word="regression" tone="bad" />`}
      </span>
    </li>`)}</ol>
    ${markers.length > limit && html`<button class="more" onClick=${() => setLimit(limit + moreRows)}>Show older</button>`}
  </section>`;
}

/**
 * MarkerKey explains the symbols that the charts have.
 * @param {{ markers: Marker[] }} props
 */
export const MarkerKey = ({ markers }) => Object.entries(nouns).map(([kind, noun]) => {
  const n = markers.reduce((sum, marker) => sum + (marker.kind === kind ? marker.count ?? 1 : 0), 0);
  return n > 0 && html`<span><i class="marker ${kind}"></i>${count(n, noun)}</span>`;
});
