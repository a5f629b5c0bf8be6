// @ts-nocheck
// The task table, like `gitswarm ps`.
import { html, StatusBadge } from "./view.js";
import { Message } from "./message.js";
import { ago, shortRevision } from "./time.js";

export function Tasks({ tasks }) {
  if (!tasks) return html`<p class="muted">Loading…</p>`;
  if (!tasks.length) return html`<p class="muted">No tasks.</p>`;
  return html`<table class="tasks">
    <thead><tr><th>Task</th><th>Node</th><th>State</th><th>Since</th><th>Revision</th><th>Message</th></tr></thead>
    <tbody>${tasks.map((task) => html`<tr key=${task.id}>
      <th scope="row"><a href="#/stacks/${encodeURIComponent(task.service.split("/")[0])}">${nameOf(task)}</a></th>
      <td>${task.hostname || "–"}</td>
      <td><${StatusBadge} word=${task.state} />${task.desired !== "run" && html` <span class="muted">${task.desired}</span>`} <span class="muted">${restartsOf(task)}</span></td>
      <td>${ageOf(task) || "–"}</td>
      <td class="revision">${shortRevision(task.revision)}</td>
      <td class="message"><${Message} text=${messageOf(task)} /></td>
    </tr>`)}</tbody>
  </table>`;
}

export const nameOf = (task) => task.service + (task.slot ? `.${task.slot}` : "");

// The time of the last report would not say for how long a state has been unknown.
export const ageOf = (task) => (task.state === "unknown" ? "" : ago(task.since));

export const restartsOf = ({ restarts }) => restarts > 0 && `${restarts} restart${restarts > 1 ? "s" : ""}`;

export function messageOf(task) {
  if (task.excused) return `${task.message ?? ""} (${task.excused})`.trim();
  if (!task.message && task.pulled && task.state === "preparing") return `pulling ${task.pulled}%`;
  return task.message ?? "";
}
