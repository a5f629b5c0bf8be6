// The live log viewer, with search, pause and filtering by replica.
import { html, memo, ErrorMessage, useEffect, useLayoutEffect, useRef, useState } from "./view.js";
import { formatTime, formatDateTime } from "./time.js";
import { follow, logCursor } from "./follow.js";

const maxBuffered = 5000, maxVisible = 1000;

export function Logs({ stack, argument: revision }) {
  const [search, setSearch] = useState("");
  const [service, setService] = useState("");
  const [paused, setPaused] = useState(false);
  const log = useLog(service || stack.name, revision, paused);
  const [hidden, setHidden] = useState(new Set());
  const sources = [...new Set(log.lines.map((line) => line.from))].sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
  const found = log.lines.filter((line) => !hidden.has(line.from) && (!search || line.text.toLowerCase().includes(search.toLowerCase())));
  const toggle = (from) => setHidden(hidden.has(from) ? new Set([...hidden].filter((item) => item !== from)) : new Set([...hidden, from]));
  return html`<section aria-label="Logs" class="logs">
    <div class="line tools">
      <label>Service <select value=${service} onChange=${(event) => setService(event.target.value)}>
        <option value="">all</option>
        ${stack.services.map(({ id }) => html`<option value=${id}>${id.split("/")[1]}</option>`)}
      </select></label>
      <input type="search" placeholder="Search logs" aria-label="Search logs" value=${search} onInput=${(event) => setSearch(event.target.value)} />
      <button onClick=${() => setPaused(!paused)} aria-pressed=${paused}>${paused ? `Resume${log.waiting ? ` (${log.waiting} new)` : ""}` : "Pause"}</button>
      ${revision && html`<span>Revision <code>${revision}</code> only <a href="#/stacks/${encodeURIComponent(stack.name)}/logs">Show all</a></span>`}
    </div>
    ${sources.length > 1 && html`<div class="writers" role="group" aria-label="Replicas">
      ${sources.map((from) => html`<button key=${from} class="writer w${hue(from)}" aria-pressed=${!hidden.has(from)} onClick=${() => toggle(from)}>${from}</button>`)}
    </div>`}
    ${log.problem && html`<${ErrorMessage} problem=${log.problem} />`}
    <${Lines} shown=${found.slice(-maxVisible)} search=${search} />
    <p class="muted" role="status">${search && `${found.length} of ${log.lines.length} lines match “${search}”`}</p>
  </section>`;
}

// useLog follows a log. New lines are buffered while it is paused.
function useLog(target, revision, paused) {
  const [lines, setLines] = useState([]);
  const [problem, setProblem] = useState(null);
  const [waiting, setWaiting] = useState([]);
  const pausedRef = useRef(paused);
  pausedRef.current = paused;
  useEffect(() => {
    setLines([]);
    setWaiting([]);
    setProblem(null);
    const cursor = logCursor(200, maxBuffered);
    return follow("v1/logs", () => ({ target, revision, follow: true, ...cursor.query() }), (batch) => {
      const fresh = batch.filter(cursor.isNew).map(parseLine);
      const add = (previous) => [...previous, ...fresh].slice(-maxBuffered);
      if (pausedRef.current) setWaiting(add);
      else setLines(add);
    }, setProblem);
  }, [target, revision]);
  useEffect(() => {
    if (paused || !waiting.length) return;
    setLines((previous) => [...previous, ...waiting].slice(-maxBuffered));
    setWaiting([]);
  }, [paused]);
  return { lines, waiting: waiting.length, problem };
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
export function Lines({ shown, search }) {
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
    ${!shown.length && html`<p class="muted">No log lines.</p>`}
  </div>`;
}

const Line = memo(({ line, search }) => html`<div class=${line.stderr ? "stderr" : ""}>
  ${line.at && html`<time datetime=${line.at} title=${formatDateTime(line.at)}>${formatTime(line.at)}</time>`} <span class="writer w${hue(line.from)}">${line.from}</span> ${highlight(line.text, search)}
</div>`);

function highlight(text, search) {
  const at = search ? text.toLowerCase().indexOf(search.toLowerCase()) : -1;
  if (at < 0) return text;
  return html`${text.slice(0, at)}<mark>${text.slice(at, at + search.length)}</mark>${text.slice(at + search.length)}`;
}
