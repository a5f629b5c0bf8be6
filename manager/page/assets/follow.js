// @ts-nocheck
// Follows streaming responses and reconnects after a manager restart or leader change. Hidden tabs
// disconnect, because browsers limit the number of connections per server.
import { streamLines } from "./ask.js";

const retryDelay = 1000;

// follow calls onBatch with each batch of lines, and onError with the current error or null. query returns
// the parameters for each (re)connection. The returned function stops following.
export function follow(path, query, onBatch, onError) {
  let controller = new AbortController();
  const run = async ({ signal }) => {
    while (!signal.aborted) {
      const clearErrorTimer = setTimeout(onError, retryDelay, null);
      try {
        for await (const batch of streamLines(path, query(), signal)) onBatch(batch);
      } catch (error) {
        clearTimeout(clearErrorTimer);
        if (signal.aborted) return;
        onError(error);
        if (error.status >= 400 && error.status < 500) return; // client errors are not retried
      }
      clearTimeout(clearErrorTimer);
      await new Promise((done) => setTimeout(done, retryDelay));
    }
  };
  const restart = () => {
    controller.abort();
    controller = new AbortController();
    if (!document.hidden) run(controller);
  };
  document.addEventListener("visibilitychange", restart);
  restart();
  return () => {
    document.removeEventListener("visibilitychange", restart);
    controller.abort();
  };
}

const overlap = 60_000; // a node's lines can be late by as long as it takes to report it as unreachable

// logCursor tracks the read position in a log. query returns the parameters to resume from it, limited to
// maxTail lines per replica, and isNew filters out duplicates and notices.
export function logCursor(initialTail, maxTail) {
  const positions = new Map(); // per task and stream: the latest timestamp (monotonic) and the lines that share it
  let resumedFrom = new Map(), newest = 0, since = 0;
  let incomplete = false; // the response lacks a node, whose lines since then may still come
  return {
    query() {
      resumedFrom = structuredClone(positions);
      if (newest && !(incomplete && since)) since = newest - overlap;
      incomplete = false;
      return since ? { since: new Date(since).toISOString(), tail: maxTail } : { tail: initialTail };
    },
    isNew(line) {
      if (line.notice === "unreachable" && !incomplete) {
        incomplete = true;
        since ||= newest && newest - overlap;
      }
      if (line.notice) return false;
      const from = `${line.task} ${line.stderr}`, at = sortableTime(line.at), known = resumedFrom.get(from), last = positions.get(from);
      if (known && (at < known.at || at === known.at && known.texts.has(line.text))) return false;
      if (last?.at === at) last.texts.add(line.text);
      else positions.set(from, { at, texts: new Set([line.text]) });
      newest = Math.max(newest, Date.parse(line.at));
      return true;
    },
  };
}

// sortableTime converts a timestamp to a sortable string. Date has only millisecond precision.
function sortableTime(at) {
  const [fraction = ""] = /\.\d+/.exec(at) ?? [];
  return Date.parse(at.replace(fraction, "")) + fraction.slice(1).padEnd(9, "0");
}
