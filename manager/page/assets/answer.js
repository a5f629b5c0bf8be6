// Keeps an answer of the API for a part of the page.
import { useEffect, useRef, useState, useTick } from "./view.js";
import { ask, address } from "./ask.js";

// useAnswer asks when the address is another one, and again after each change of what the
// answer depends on. It keeps the last answer meanwhile, and returns it with what is wrong.
export function useAnswer(path, query, changed) {
  const [answer, setAnswer] = useState([undefined, null]);
  const state = useRef({ asked: "", busy: false, again: false }).current;
  const asked = path && address(path, query);
  const go = async () => {
    if (state.busy) return void (state.again = true);
    state.busy = true;
    const wanted = state.asked;
    const next = await ask(wanted).then((value) => [value, null], (problem) => [undefined, problem]);
    state.busy = false;
    if (state.gone) return;
    if (wanted === state.asked) setAnswer(([before]) => (next[1]?.status === 0 ? [before, null] : next));
    if (state.again || wanted !== state.asked) {
      state.again = false;
      go();
    }
  };
  useEffect(() => {
    state.asked = asked;
    if (asked) go();
  }, [asked, changed]);
  useEffect(() => () => { state.gone = true; }, []);
  return answer;
}

// useRenewed is useAnswer for what the stream does not tell of: it asks every 5 s.
export const useRenewed = (path) => useAnswer(path, {}, Math.floor(useTick(5) / 5000));
