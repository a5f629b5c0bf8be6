// @ts-nocheck
// The log viewer, with a time range, a search that runs on the nodes, pause and filtering by replica.
import { html, memo, ErrorMessage, useEffect, useLayoutEffect, useRef, useState } from "./view.js";
import { formatTime, formatDateTime, now } from "./time.js";
import { streamLines } from "./ask.js";
import { follow, logCursor } from "./follow.js";

const maxBuffered = 5000, maxVisible = 1000, latestLines = 200, typingDelay = 400;
const minute = 60_000, hour = 60 * minute, day = 24 * hour;
const ranges = { "15m": ["Last 15 minutes", 15 * minute], "1h": ["Last hour", hour], "1d": ["Last day", day], "7d": ["Last 7 days", 7 * day], "30d": ["Last 30 days", 30 * day] };

// argument is a revision, or a query string with service, since, until, revision and grep. since is a time or a key of ranges.
export function Logs({ stack, argument = "" }) {
  const linked = argument.includes("=") ? Object.fromEntries(new URLSearchParams(argument)) : { revision: argument };
  return html`<${LogView} key=${`${stack.name}/${argument}`} stack=${stack} linked=${linked} />`;
}

function LogView({ stack, linked }) {
  const [search, setSearch] = useState(linked.grep ?? "");
  const [service, setService] = useState(linked.service ?? "");
  const [range, setRange] = useState({ since: Object.hasOwn(ranges, linked.since) ? linked.since : isoTime(linked.since), until: isoTime(linked.until) });
  const [paused, setPaused] = useState(false);
  const [hidden, setHidden] = useState(new Set());
  const { revision } = linked, services = stack.services.map(({ id }) => id.split("/")[1]);
  const live = !range.until && (!service || services.some((name) => `${service}.`.startsWith(`${name}.`))); // a removed service cannot be followed
  const log = useLog({ target: service ? `${stack.name}/${service}` : stack.name, revision, search: useSettled(search), ...range }, live, paused);

  const sources = [...new Set(log.lines.map((line) => line.from))].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const found = log.lines.filter((line) => !hidden.has(line.from) && (!search || line.text.toLowerCase().includes(search.toLowerCase())));
  const shown = found.slice(-maxVisible), limited = log.lines.length >= tailFor({ search, ...range });
  const toggle = (from) => setHidden(hidden.has(from) ? new Set([...hidden].filter((item) => item !== from)) : new Set([...hidden, from]));
  const showEarlier = () => setRange({ since: sinceTime(range.since), until: shown[0].at });
  return html`<section aria-label="Logs" class="logs">
    <div class="line tools">
      <label>Service <select value=${service} onChange=${(event) => setService(event.target.value)}>
        <option value="">all</option>
        ${[...new Set([...services, linked.service])].filter(Boolean).map((name) => html`<option value=${name}>${name}</option>`)}
      </select></label>
      <${RangePicker} range=${range} onChange=${setRange} />
      <input type="search" placeholder="Search logs" aria-label="Search logs" maxlength="200" value=${search} onInput=${(event) => setSearch(event.target.value)} />
      ${live && html`<button onClick=${() => setPaused(!paused)} aria-pressed=${paused}>${paused ? `Resume${log.waiting ? ` (${log.waiting} new)` : ""}` : "Pause"}</button>`}
      ${limited && shown.length > 0 && html`<button onClick=${showEarlier}>Earlier lines</button>`}
      ${revision && html`<span>Revision <code>${revision}</code> only <a href="#/stacks/${encodeURIComponent(stack.name)}/logs">Show all</a></span>`}
    </div>
    ${sources.length > 1 && html`<div class="writers" role="group" aria-label="Replicas">
      ${sources.map((from) => html`<button key=${from} class="writer w${hue(from)}" aria-pressed=${!hidden.has(from)} onClick=${() => toggle(from)}>${from}</button>`)}
    </div>`}
    ${log.problem && html`<${ErrorMessage} problem=${log.problem} />`}
    ${log.notices.map((text) => html`<p key=${text} role="note"><strong>Incomplete:</strong> ${text}</p>`)}
    <${Lines} shown=${shown} search=${search} empty=${log.reading ? "Loading…" : undefined} />
    <p class="muted" role="status">${search && `${limited ? "At least " : ""}${found.length} ${found.length === 1 ? "line matches" : "lines match"} “${search}”`}</p>
  </section>`;
}

function RangePicker({ range, onChange }) {
  const preset = !range.until && (!range.since || Object.hasOwn(ranges, range.since));
  const choose = ({ target: { value } }) => onChange(value === "custom" ? { since: sinceTime(range.since || "1h"), until: isoTime(now()) } : { since: value, until: "" });
  const field = (label, key) => html`<label>${label} <input type="datetime-local" step="1" value=${localTime(sinceTime(range[key]))}
    onChange=${(event) => onChange({ ...range, [key]: isoTime(event.target.value) })} /></label>`;
  return html`<label>Time <select value=${preset ? range.since : "custom"} onChange=${choose}>
      <option value="">Latest</option>
      ${Object.entries(ranges).map(([key, [name]]) => html`<option value=${key}>${name}</option>`)}
      <option value="custom">Custom</option>
    </select></label>
    ${!preset && [field("From", "since"), field("To", "until")]}`;
}

// isoTime returns "" for what is not a time. A time without a zone is local.
const isoTime = (at) => (at && new Date(at).toJSON()) || "";
const sinceTime = (since) => (Object.hasOwn(ranges, since) ? isoTime(now() - ranges[since][1]) : since);
const localTime = (at) => at && new Date(Date.parse(at) - new Date(at).getTimezoneOffset() * minute).toISOString().slice(0, 19);

// tailFor returns how many lines of each replica a query asks for.
const tailFor = ({ search, since, until }) => (search || since || until ? maxVisible : latestLines);

// useSettled returns value once it has stopped changing.
function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(setSettled, typingDelay, value);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

// useLog reads a log, and follows it if live is set. New lines are buffered while it is paused.
function useLog({ target, revision, search, since, until }, live, paused) {
  const [lines, setLines] = useState([]);
  const [notices, setNotices] = useState([]);
  const [problem, setProblem] = useState(null);
  const [waiting, setWaiting] = useState([]);
  const [reading, setReading] = useState(false);
  const pausedRef = useRef(paused);
  pausedRef.current = paused && live;
  useEffect(() => {
    for (const reset of [setLines, setWaiting, setNotices]) reset([]);
    setProblem(null);
    setReading(!live);
    const grep = search && `(?i)${search.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&")}`;
    const query = { target, revision, grep, since: sinceTime(since), until };
    const cursor = logCursor(tailFor({ search, since, until }), maxBuffered);
    const receive = (batch) => {
      const fresh = batch.filter((line) => cursor.isNew(line)).map(parseLine);
      const add = (previous) => [...previous, ...fresh].slice(-maxBuffered);
      if (pausedRef.current) setWaiting(add);
      else setLines(add);
      const noticed = batch.filter((line) => line.notice).map((line) => line.text);
      if (noticed.length) setNotices((previous) => [...new Set([...previous, ...noticed])]);
    };
    if (live) return follow("v1/logs", () => ({ ...query, follow: true, ...cursor.query() }), receive, setProblem);

    const controller = new AbortController(), { signal } = controller;
    const read = async () => {
      for await (const batch of streamLines("v1/logs", { ...query, ...cursor.query() }, signal)) receive(batch);
    };
    read().catch((error) => signal.aborted || setProblem(error)).finally(() => signal.aborted || setReading(false));
    return () => controller.abort();
  }, [target, revision, search, since, until, live]);
  useEffect(() => {
    if (paused || !waiting.length) return;
    setLines((previous) => [...previous, ...waiting].slice(-maxBuffered));
    setWaiting([]);
  }, [paused]);
  return { lines, notices, waiting: waiting.length, problem, reading };
}

let count = 0;

// parseLine strips ANSI escape sequences and control characters from a line.
export const parseLine = (line) => ({
  key: ++count, at: line.at, stderr: line.stderr,
  from: line.task.split("/")[1]?.replace(/\.[^.]+$/, "") ?? line.task,
  // oxlint-disable-next-line no-control-regex -- the regexp exists to strip control characters
  text: line.text.replace(/\x1b\[[0-9;?]*[ -/]*[@-~]|\x1b\][^\x07]*\x07|[\x00-\x08\x0b-\x1f\x7f]/g, ""),
});

// hue assigns each replica one of six colors. The name is always shown as well.
const hue = (from) => [...from].reduce((sum, char) => (sum * 31 + char.charCodeAt(0)) % 6007, 7) % 6;

// Lines scrolls to new lines automatically unless the user has scrolled up.
export function Lines({ shown, search, empty = "No log lines." }) {
  const box = useRef(), atEnd = useRef(true), top = useRef(0);
  useLayoutEffect(() => {
    if (atEnd.current) box.current.scrollTop = box.current.scrollHeight;
  });
  const onScroll = ({ target }) => {
    const left = target.scrollHeight - target.scrollTop - target.clientHeight;
    if (target.scrollTop < top.current) atEnd.current = false; // only the user scrolls up
    if (left < 20) atEnd.current = true;
    top.current = target.scrollTop;
  };
  return html`<div class="lines" ref=${box} onScroll=${onScroll} tabindex="0" role="log" aria-live="off" aria-label="Log lines">
    ${shown.map((line) => html`<${Line} key=${line.key} line=${line} search=${search} />`)}
    ${!shown.length && html`<p class="muted">${empty}</p>`}
  </div>`;
}

const Line = memo(({ line, search }) => html`<div class=${line.stderr ? "stderr" : ""}>
  ${line.at && html`<time datetime=${line.at} title=${formatDateTime(line.at)}>${formatLineTime(line.at)}</time>`} <span class="writer w${hue(line.from)}">${line.from}</span> ${highlight(line.text, search)}
</div>`);

// formatLineTime includes the date unless it is today's.
function formatLineTime(at) {
  const date = new Date(at), today = date.toDateString() === new Date(now()).toDateString();
  return `${today ? "" : `${date.toLocaleDateString([], { month: "short", day: "numeric" })} `}${formatTime(at)}`;
}

function highlight(text, search) {
  const at = search ? text.toLowerCase().indexOf(search.toLowerCase()) : -1;
  if (at < 0) return text;
  return html`${text.slice(0, at)}<mark>${text.slice(at, at + search.length)}</mark>${text.slice(at + search.length)}`;
}
