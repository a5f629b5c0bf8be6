// @ts-nocheck
// The replicas of each service and their progress during a rolling update.
import { html, ErrorMessage, useState, useTick, StatusBadge } from "./view.js";
import { now, shortRevision, formatDuration } from "./time.js";
import { useQuery } from "./answer.js";
import { live } from "./live.js";
import { logsPath } from "./paths.js";
import { hasRole } from "./roles.js";
import { Message } from "./message.js";
import { ProgressBar } from "./rollout.js";
import { ageOf, messageOf, restartsOf } from "./tasks.js";

const maxVisible = 24; // per service; the rest are collapsed
const maxNarrow = 30; // characters of a message that fit on one line of a card

export function Replicas({ stack, changed }) {
  const [tasks, problem] = useQuery("v1/tasks", { target: stack.name, all: true }, changed);
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  return stack.services.map((service) => html`
    <${Service} key=${service.id} service=${service} revision=${stack.rollout?.revision} tasks=${tasks?.filter((task) => task.service === service.id && !task.runBy)} />`);
}

function Service({ service, revision, tasks = [] }) {
  const [all, setAll] = useState(false);
  const replicas = replicasOf(tasks);
  const shown = all || replicas.length <= maxVisible ? replicas : replicas.filter((attempts) => !isSteady(attempts[0])).slice(0, maxVisible);
  const [stack, name] = service.id.split("/");
  return html`<section class="service" aria-labelledby="service-${name}">
    <div class="line">
      <h2 id="service-${name}">${name}</h2><${StatusBadge} word=${service.runtime} />
      ${!service.starts && html`<span>${service.replicas.well}<span class="muted">/${service.replicas.of} replicas</span></span>`}
      <span class="image muted">${service.image}</span>
      ${service.published && html`<span class="muted">${service.published.map((port) => port.text).join(", ")}</span>`}
      <span class="help actions">
        <a href="#/${logsPath(service.id)}" aria-label="Logs of ${name}">Logs</a>
        ${!service.starts && html`<a href="#/stacks/${stack}/usage/${name}" aria-label="Metrics of ${name}">Metrics</a>`}
        ${service.starts && html`<a href="#/cron/${service.id}" aria-label="Runs of ${name}">Runs</a>`}
        ${hasRole(live.viewer, "operator", true) && tasks.some((task) => task.state === "healthy") && html`<a href="#/terminal/${service.id}" aria-label="Terminal in ${name}">Terminal</a>`}
      </span>
    </div>
    ${service.unreachable && html`<p class="bad">${service.unreachable}</p>`}
    ${service.updates && html`<${ImageUpdate} ...${service.updates.at(-1)} />`}
    ${service.starts && html`<p class="muted">schedule: ${service.starts.schedule}${service.starts.next && `, next run in ${formatDuration(Date.parse(service.starts.next) - now())}`}</p>`}
    <ul class="replicas">${shown.map((attempts) => html`<${Replica} key=${attempts[0].slot || attempts[0].node} line=${attempts} revision=${revision} />`)}</ul>
    ${shown.length < replicas.length && html`<button class="more" onClick=${() => setAll(true)}>Show ${replicas.length - shown.length} more healthy replicas</button>`}
  </section>`;
}

// The URL comes from the forge, so only web links are followed.
const ImageUpdate = ({ text, url }) => html`<p class="muted">image update: ${/^https?:\/\//.test(url) ? html`<a href=${url} rel="noreferrer">${text}</a>` : text}</p>`;

const isCurrent = (task) => !task.ended && ["run", "prepare"].includes(task.desired);
const isSteady = (task) => task.state === "healthy" && task.desired === "run" && !task.watchedUntil;

// replicasOf groups tasks by replica, current task first. That is not always the newest: after a
// start-first update fails, the old task keeps serving. Other tasks only explain the current one.
function replicasOf(tasks) {
  const byReplica = new Map();
  for (const task of tasks) {
    const replica = task.slot || task.node;
    byReplica.set(replica, [...(byReplica.get(replica) ?? []), task]);
  }
  return [...byReplica.values()]
    .map((attempts) => attempts.sort((a, b) => isCurrent(b) - isCurrent(a) || Date.parse(b.created) - Date.parse(a.created)))
    .filter((attempts) => !attempts[0].ended || attempts[0].desired === "run" || attempts[0].desired === "prepare")
    .sort((a, b) => a[0].slot - b[0].slot || (a[0].hostname < b[0].hostname ? -1 : 1));
}

function Replica({ line: attempts, revision }) {
  const time = useTick();
  const [task, previous] = attempts;
  const monitorLeft = task.watchedUntil ? Date.parse(task.watchedUntil) - time : 0;
  const message = messageOf(task);
  const failure = previous && previous.ended && previous.state !== "stopped" && !isSteady(task) && previous.message || "";
  return html`<li class="replica ${task.state} ${message.length > maxNarrow || failure ? "wide" : ""}">
    <div><strong>${task.slot ? `${task.service.split("/")[1]}.${task.slot}` : task.hostname}</strong>
      ${task.slot > 0 && html`<span class="muted"> ${task.hostname ? `on ${task.hostname}` : "unassigned"}</span>`}
      <code class=${task.revision === revision ? "" : "muted"}>${shortRevision(task.revision)}</code></div>
    <div><${StatusBadge} word=${task.state} /> <span class="muted">${[ageOf(task), task.desired !== "run" && task.desired, restartsOf(task)].filter(Boolean).join(", ")}</span></div>
    ${task.state === "preparing" && task.pulled > 0 && html`<${ProgressBar} part=${task.pulled} of=${100} label="Image pull progress" />`}
    <${Message} text=${message} />
    ${monitorLeft > 0 && html`<p class="muted">monitoring, ${Math.ceil(monitorLeft / 1000)}s left</p>`}
    ${previous && !previous.ended && previous.state !== "unknown" && html`<p class="muted">${shortRevision(previous.revision)} ${previous.desired === "run" ? "is still serving" : "is stopping"}</p>`}
    <${Message} label="previous task" text=${failure} />
  </li>`;
}
