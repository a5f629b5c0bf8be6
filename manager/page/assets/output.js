// @ts-nocheck
// The output of one build or task, from its start.
import { html, ErrorMessage, useEffect, useState } from "./view.js";
import { streamLines } from "./ask.js";
import { Lines, parseLine } from "./logs.js";

export const maxLines = 2000;

// Output does not resume, because build output has no timestamps. Give it a key that changes with the
// state of the build or task.
export function Output({ query }) {
  const [lines, setLines] = useState([]);
  const [problem, setProblem] = useState(null);
  useEffect(() => {
    const controller = new AbortController();
    const read = async () => {
      for await (const batch of streamLines("v1/logs", query, controller.signal)) {
        const fresh = batch.map((line) => ({ ...parseLine(line), ...(query.build && { at: null, from: line.task.split("/")[1] }) }));
        setLines((previous) => [...previous, ...fresh].slice(-maxLines));
      }
    };
    read().catch((error) => controller.signal.aborted || setProblem(error));
    return () => controller.abort();
  }, []);
  return html`${problem && html`<${ErrorMessage} problem=${problem} />`}<${Lines} shown=${lines} />`;
}
