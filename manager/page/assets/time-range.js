// The time range of the charts. It is part of the URL, so that it can be shared and Back restores it.
import { html, useEffect, useRef, useState, useTick } from "./view.js";
import { live } from "./live.js";
import { now } from "./time.js";

/**
 * @typedef {{ since?: string, until?: string }} TimeRange since is a time or a key of presets; until defaults to now
 * @typedef {TimeRange & { service?: string }} Selection
 * @typedef {(range: TimeRange) => string} LinkTo returns the URL of the current page with another range
 */

const minute = 60_000, hour = 60 * minute, day = 24 * hour;
const sampleInterval = 15_000, pointsPerChart = 240;
const presets = new Map([
  ["1h", { name: "1 hour", span: hour }],
  ["1d", { name: "1 day", span: day }],
  ["7d", { name: "7 days", span: 7 * day }],
  ["30d", { name: "30 days", span: 30 * day }],
]);

// isoTime returns undefined for what is not a time. A time without a zone is local.
const isoTime = (/** @type {string | number} */ at) => new Date(at).toJSON()?.replace(".000Z", "Z");

/** @param {string} at */
const localTime = (at) => new Date(Date.parse(at) - new Date(at).getTimezoneOffset() * minute).toJSON()?.slice(0, 16);

/**
 * parseSelection reads the end of a page's path: a service's name, or a query string with service, since and until.
 * @returns {{ service: string, since: string, until?: string }}
 */
export function parseSelection(argument = "") {
  const query = new URLSearchParams(argument.includes("=") ? argument : { service: argument });
  const service = query.get("service") ?? "", since = query.get("since") ?? "";
  if (presets.has(since)) return { service, since };
  return isoTime(since) ? { service, since: isoTime(since), until: isoTime(query.get("until") ?? "") } : { service, since: "1h" };
}

/** @param {string} page @param {Selection} selection */
export function selectionLink(page, { service, since, until }) {
  const query = Object.entries({ service, since, until }).flatMap(([name, value]) => (value ? [[name, value]] : []));
  return `#/${page}/${new URLSearchParams(query)}`.replaceAll("%3A", ":").replace(/\/$/, "");
}

/** @param {string} stack @param {Selection} selection */
export const metricsLink = (stack, selection) => selectionLink(`stacks/${encodeURIComponent(stack)}/usage`, selection);

/**
 * between returns the whole minutes around two times in milliseconds, and at least two that have passed.
 * @param {number} since @param {number} until
 * @returns {TimeRange}
 */
export const between = (since, until) => ({
  since: isoTime(Math.floor(Math.min(since, Math.min(until, now()) - 2 * minute) / minute) * minute),
  until: isoTime(Math.ceil(until / minute) * minute),
});

/**
 * useTimes resolves a range to the times of a query. changed differs whenever the query should be repeated: once
 * for each new point of a chart, because every node answers it, and after a reconnect.
 * @param {{ since: string, until?: string }} range
 */
export function useTimes({ since, until }) {
  const time = useTick(sampleInterval / 1000), end = until ? Math.min(Date.parse(until), time) : time;
  const preset = presets.get(since), span = preset?.span ?? end - Date.parse(since);
  const period = sampleInterval * Math.max(1, Math.round(span / pointsPerChart / sampleInterval));
  const tick = Math.ceil(end / period) * period;
  return { times: { since: preset ? isoTime(tick - span) : since, until }, changed: `${tick} ${!live.disconnectedAt}` };
}

/**
 * RangePicker offers the presets, and a form that does with the keyboard what dragging over a chart does.
 * @param {{ range: { since: string }, times: { since: string, until?: string }, linkTo: LinkTo }} props
 */
export function RangePicker({ range, times, linkTo }) {
  const [asked, setAsked] = useState(false);
  const form = useRef(/** @type {HTMLFormElement | null} */ (null)), custom = !presets.has(range.since);
  useEffect(() => form.current?.reset(), [linkTo(range)]);
  const submit = (/** @type {SubmitEvent & { target: HTMLFormElement }} */ event) => {
    event.preventDefault();
    location.hash = linkTo({ since: isoTime(event.target.since.value), until: isoTime(event.target.until.value) });
  };
  return html`<div class="ranges" role="group" aria-label="Time range">
      ${[...presets].map(([since, { name }]) => html`
        <a href=${linkTo({ since })} aria-current=${since === range.since} onClick=${() => setAsked(false)}>${name}</a>`)}
      <button aria-current=${custom} aria-expanded=${custom || asked} onClick=${() => setAsked(!asked)}>Custom</button>
    </div>
    ${(custom || asked) && html`<form class="line" ref=${form} onSubmit=${submit}>
      <label>From <input type="datetime-local" name="since" required defaultValue=${localTime(times.since)} /></label>
      <label>To <input type="datetime-local" name="until" defaultValue=${times.until ? localTime(times.until) : ""} /></label>
      <button>Show</button>
    </form>`}`;
}
