// A task's message, which can hold a whole traceback.
import { html } from "./view.js";

const maxSummary = 160; // characters

// summarize returns a message's prefix and its last line that has a letter, like swarm.TaskStatus.Summary.
function summarize(text) {
  const [first, ...rest] = text.split("\n");
  const last = rest.findLast((line) => /\p{L}/u.test(line));
  const summary = last ? `${first.split(": ")[0]}: ${last.trim()}` : first.trim();
  return summary.length > maxSummary ? `${summary.slice(0, maxSummary)}…` : summary;
}

// Message shows one line, which expands to the full text if there is more.
export function Message({ text = "", label }) {
  const full = text.trim(), summary = summarize(full);
  const line = html`${label && html`<span class="muted">${label}: </span>`}${summary}`;
  if (summary === full) return full && html`<p>${line}</p>`;
  return html`<details class="output"><summary>${line}</summary><pre class="lines" tabindex="0">${full}</pre></details>`;
}
