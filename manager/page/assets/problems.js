// The cluster's problems, with consequences under their cause. Nothing here depends on a problem's code.
import { html, Command, StatusBadge, summarize, useState } from "./view.js";
import { live } from "./live.js";
import { ago, formatDateTime } from "./time.js";
import { ActionButton } from "./act.js";
import { actionFor } from "./actions.js";
import { linkFor, logsPath } from "./paths.js";

/** @typedef {API.Problem & { consequences?: API.Problem[] }} Cause */

const maxCauses = 5, maxConsequences = 3; // so that the stacks stay on the first screen
const logsLead = 5 * 60_000; // milliseconds of logs from before a problem began
const labels = { NODE: "Node", GIT: "Git", FAIL: "Failed", DENY: "Refused", DOWN: "Down", WARN: "Warning", ASK: "Approval", WAIT: "Waiting", HOLD: "On hold", ROLL: "Rolling" };
const tones = { critical: "bad", warning: "wait", info: "calm" };

/**
 * stackOf returns the name of the stack that a problem concerns. Older clusters send only the subject.
 * @param {API.Problem} problem
 */
export const stackOf = ({ stack, kind, subject }) => stack ?? (kind === "NODE" ? undefined : live.stacks.get(subject.split("/")[0])?.name);

/**
 * selectProblems returns the problems that match, each with its consequences, and the causes of those that match.
 * @param {(problem: API.Problem) => unknown} matches
 */
export function selectProblems(matches = () => true) {
  const all = live.cluster.problems ?? [], ids = new Set(all.map(({ id }) => id));
  const roots = all.filter(({ cause }) => !cause || !ids.has(cause)); // a user with limited access may not see the cause
  return roots.flatMap((root) => {
    const consequences = all.filter((item) => item.cause && item.cause === root.id && (matches(root) || matches(item)));
    return matches(root) || consequences.length ? [{ ...root, consequences }] : [];
  });
}

/**
 * Problems lists the result of selectProblems. It omits the subject that is named by of.
 * @param {{ problems: Cause[], of?: string }} props
 */
export const Problems = ({ problems, of }) => problems.length > 0 && html`<section class="problems" aria-label="Problems of ${of ?? "the cluster"}">
  <${List} problems=${problems} of=${of} max=${maxCauses} noun="problems" />
</section>`;

/** @type {(problem: Cause) => boolean} */
const needsDecision = ({ advice, consequences }) => Boolean(advice || consequences?.some(needsDecision));
/** @param {Cause} problem */
const urgency = (problem) => (needsDecision(problem) ? 2 : 0) + (problem.severity === "critical" ? 1 : 0);

/**
 * List puts the problems that offer a recovery first, and never hides them. Critical ones come next.
 * @param {{ problems: Cause[], of?: string, max: number, noun: string }} props
 */
function List({ problems, of, max, noun }) {
  const [all, setAll] = useState(false);
  const shown = problems.toSorted((a, b) => urgency(b) - urgency(a)).filter((problem, i) => all || i < max || needsDecision(problem));
  return html`<ul>
    ${shown.map((problem) => html`<${Problem} key=${problem.id} problem=${problem} of=${of} />`)}
    ${shown.length < problems.length && html`<li><button class="plain" onClick=${() => setAll(true)}>Show all ${problems.length} ${noun}</button></li>`}
  </ul>`;
}

/** @param {{ problem: Cause, of?: string }} props */
function Problem({ problem, of }) {
  const { kind, code, severity, since, subject, text, command, advice, consequences } = problem;
  const [open, setOpen] = useState(false);
  const action = actionFor(problem.action), safe = action && !action.danger;
  const [path, name] = pageFor(problem) ?? [], logs = logsOf(problem);
  const here = location.hash === `#/${path}` || path === `stacks/${of}`;
  return html`<li data-code=${code} class=${severity}><div class="problem">
    <span><${StatusBadge} word=${kind} label=${kind === "DOWN" && severity === "warning" ? "Degraded" : labels[kind]} tone=${severity && tones[severity]} /></span>
    <div class="headline">${subject !== of && html`<strong><${Subject} ...${problem} /></strong> `}${open ? text : summarize(text)}</div>
    <time class="muted" datetime=${since}>${ago(since)}</time>
    <div class="help">
      ${safe ? html`<${ActionButton} action=${action} />` : path && !here && html`<a class="action ${advice ? "main" : ""}" href="#/${path}">${name}</a>`}
      ${logs && logs !== path && html`<a href="#/${logs}" aria-label="Logs for ${subject}">Logs</a>`}
      <button class="plain" aria-expanded=${open} aria-label="Details of ${subject}" onClick=${() => setOpen(!open)}>Details</button>
    </div>
    ${open && html`<div class="details">
      ${advice && html`<ol class="options">${advice.options?.map((option) => html`<li>${option.text} ${option.command && html`<${Command} text=${option.command} />`}</li>`)}</ol>`}
      ${command && html`<div class="help">${!safe && html`<${ActionButton} action=${action} />`}<${Command} text=${command} /></div>`}
      ${code && html`<p class="muted"><code>${code}</code>, ${severity}${since && ` since ${formatDateTime(since)}`}</p>`}
    </div>`}
  </div>${Boolean(consequences?.length) && html`<${List} problems=${consequences} of=${of} max=${maxConsequences} noun="consequences" />`}</li>`;
}

/**
 * logsOf returns the path of the logs that may explain a problem: those of the failed revision, or those since
 * shortly before the problem began.
 * @param {API.Problem} problem
 */
function logsOf(problem) {
  const { target = problem.service ?? stackOf(problem), revision } = problem.action?.kind === "view-logs" ? problem.action : {};
  const since = problem.since && !revision ? new Date(Date.parse(problem.since) - logsLead).toISOString() : undefined;
  return target && logsPath(target, { revision, since });
}

/**
 * pageFor returns the path and link text of the page on which a problem can be examined or solved.
 * @param {API.Problem} problem
 */
function pageFor(problem) {
  const { subject, action, advice } = problem;
  const name = stackOf(problem), stack = name && `stacks/${encodeURIComponent(name)}`;
  if (advice && subject !== name) return [`volumes/${encodeURI(subject)}`, "Recover volume"];
  if (action?.kind === "approve") return [`${stack}/changes`, "Review"];
  if (action?.kind === "view-logs") return [logsOf(problem), "View logs"];
  return (action && linkFor(action)) ?? (stack ? [stack, "View stack"] : null);
}

/**
 * Subject links to a stack or node, and names a source by its environment.
 * @param {API.Problem} problem
 */
function Subject(problem) {
  const { subject } = problem;
  if (subject === stackOf(problem)) return html`<a href="#/stacks/${encodeURIComponent(subject)}">${subject}</a>`;
  if ([...live.nodes.values()].some((node) => node.hostname === subject)) return html`<a href="#/machines/${encodeURIComponent(subject)}">${subject}</a>`;
  return live.sources.get(subject)?.environment ?? subject;
}
