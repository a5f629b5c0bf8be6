// Hooks that fetch and cache API responses.
import { useEffect, useRef, useState, useTick } from "./view.js";
import { getJSON, withQuery } from "./ask.js";

// useQuery fetches path and refetches whenever the URL or changed is different. It returns [data, error],
// and keeps the previous data while a request is in flight.
export function useQuery(path, query, changed) {
  const [result, setResult] = useState([undefined, null]);
  const state = useRef({ url: "", busy: false, dirty: false }).current;
  const url = path && withQuery(path, query);
  const load = async () => {
    if (state.busy) return void (state.dirty = true);
    state.busy = true;
    const requested = state.url;
    const next = await getJSON(requested).then((value) => [value, null], (problem) => [undefined, problem]);
    state.busy = false;
    if (state.unmounted) return;
    if (requested === state.url) setResult(([previous]) => (next[1]?.status === 0 ? [previous, null] : next));
    if (state.dirty || requested !== state.url) {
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

// usePolling refetches periodically, for data that the live stream does not cover.
export const usePolling = (path, seconds = 5) => useQuery(path, {}, Math.floor(useTick(seconds) / seconds / 1000));
