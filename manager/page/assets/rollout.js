// @ts-nocheck
// The author and progress of the current rollout.
import { html, useTick } from "./view.js";
import { shortRevision, formatDuration } from "./time.js";
import { attribution } from "./stacks.js";
import { ActionButton } from "./act.js";
import { promote, rollback } from "./actions.js";

const verbs = { progressing: "Rolling out", "rolling-back": "Rolling back", waiting: "Waiting to roll out", paused: "Paused at" };

// ProgressBar shows progress as part out of a total.
export const ProgressBar = ({ part, of, label }) => html`
  <progress class="bar" value=${part} max=${of || 1} aria-label=${label}></progress>`;

export function Rollout({ stack }) {
  const time = useTick();
  const { rollout } = stack;
  const verb = verbs[rollout?.phase];
  if (!verb) return null;
  const sum = (name) => stack.services.reduce((all, service) => all + service.current[name], 0);
  const done = sum("well"), of = sum("of");
  const left = rollout.deadline && Date.parse(rollout.deadline) - time;
  return html`<section class="rollout" aria-label="Rollout">
    <div class="line">
      <h2>${verb} <code>${shortRevision(rollout.revision)}</code></h2>
      <span class="muted">${attribution(rollout)}</span>
    </div>
    <${ProgressBar} part=${done} of=${of} label="Updated replicas" />
    <p><span role="status">${done} of ${of} replicas are healthy and up to date</span>
      <span class="muted"> · ${formatDuration(time - Date.parse(rollout.began))} elapsed${left > 0 && ` · next replica times out in ${formatDuration(left)}`}</span></p>
    ${rollout.why && html`<p>${rollout.why}</p>`}
    ${rollout.evidence && html`<p>${rollout.evidence}</p>`}
    ${rollout.analyses?.filter((analysis) => analysis.canaryWeight).map((analysis) => html`<${Canary} key=${analysis.service} stack=${stack.name} time=${time} ...${analysis} />`)}
  </section>`;
}

function Canary({ stack, time, service, canaryWeight, canaryUntil }) {
  const left = Date.parse(canaryUntil) - time;
  return html`<div class="line">
    <span>Canary of <strong>${service}</strong> at ${canaryWeight}%<span class="muted"> · ${left > 0 ? `promoted in ${formatDuration(left)}` : "waiting for more requests"}</span></span>
    <${ActionButton} action=${promote(`${stack}/${service}`)} />
    <${ActionButton} action=${rollback(stack)} />
  </div>`;
}
