// Hooks that fetch and cache API responses.
import { useEffect, useRef, useState, useTick } from "./view.js";
import { getJSON, withQuery } from "./ask.js";

/**
 * @template {string} P
 * @typedef {[data: API.ResponseOf<"GET", P> | undefined, error: import("./ask.js").APIError | null]} Result
 */

/**
 * useQuery fetches path and refetches whenever the URL or changed is different. It keeps the previous data
 * while a request is in flight. Without a path, it fetches nothing.
 * @template {string} P
 * @param {API.PathOf<"GET", P> | undefined} path @param {API.QueryOf<"GET", P>} [query] @param {unknown} [changed]
 * @returns {Result<P>}
 */
export function useQuery(path, query, changed) {
  const [result, setResult] = useState(/** @type {Result<P>} */ ([undefined, null]));
  const state = useRef({ url: "", busy: false, dirty: false, unmounted: false }).current;
  const url = path ? withQuery(path, query) : "";
  const load = async () => {
    if (state.busy) return void (state.dirty = true);
    state.busy = true;
    const requested = /** @type {API.PathOf<"GET", P>} */ (state.url);
    /** @type {Result<P>} */
    const next = await getJSON(requested).then((value) => [value, null], (problem) => [undefined, problem]);
    state.busy = false;
    if (state.unmounted) return;
    if (requested === state.url) setResult(([previous]) => (next[1]?.status === 0 ? [previous, null] : next));
    if (state.url && (state.dirty || requested !== state.url)) {
      state.dirty = false;
      load();
    }
  };
  useEffect(() => {
    state.url = url;
    if (url) load();
  }, [url, changed]);
  useEffect(() => () => { state.unmounted = true; }, []);
  return result;
}

/**
 * usePolling refetches periodically, for data that the live stream does not cover.
 * @template {string} P
 * @param {API.PathOf<"GET", P> | undefined} path @param {API.QueryOf<"GET", P>} [query]
 * @returns {Result<P>}
 */
export const usePolling = (path, seconds = 5, query) => useQuery(path, query, Math.floor(useTick(seconds) / seconds / 1000));
