// @ts-nocheck
// A task's message, which can hold a whole traceback.
import { html, summarize } from "./view.js";

// Message shows one line, which expands to the full text if there is more.
export function Message({ text = "", label }) {
  const full = text.trim(), summary = summarize(full);
  const line = html`${label && html`<span class="muted">${label}: </span>`}${summary}`;
  if (summary === full) return full && html`<p>${line}</p>`;
  return html`<details class="output"><summary>${line}</summary><pre class="lines" tabindex="0">${full}</pre></details>`;
}
