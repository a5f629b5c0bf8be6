// The problem list, most severe first, each with a suggested command.
import { html, Command, StatusBadge } from "./view.js";
import { live } from "./live.js";
import { ActionButton } from "./act.js";
import { linkFor } from "./commands.js";

export function Problems({ problems }) {
  const rollouts = problems.filter((problem) => problem.kind === "ROLL");
  const issues = problems.filter((problem) => problem.kind !== "ROLL");
  return html`
    <section class="problems" aria-labelledby="problems">
      <h2 id="problems" class=${issues.length ? "" : "good"}>${issues.length ? html`Needs attention <span class="count">${issues.length}</span>` : "Nothing needs attention"}</h2>
      <${List} problems=${issues} />
    </section>
    ${rollouts.length > 0 && html`<section class="problems" aria-labelledby="rolls">
      <h2 id="rolls">Rolling out <span class="count">${rollouts.length}</span></h2>
      <${List} problems=${rollouts} />
    </section>`}`;
}

export const List = ({ problems, of }) => problems.length > 0 && html`
  <ul>${problems.map((problem, i) => html`<${Problem} key=${problem.kind + problem.subject + problem.command + i} of=${of} ...${problem} />`)}</ul>`;

const Problem = ({ kind, subject, text, command, advice, of }) => html`<li>
  <${StatusBadge} word=${kind} />
  <div>${subject !== of && html`<strong><${Subject} name=${subject} /></strong> `}${text}${advice && html`<${Options} options=${advice.options} />`}</div>
  ${command && html`<div class="help"><${Remedy} command=${command} subject=${subject} of=${of} /><${Command} text=${command} /></div>`}
</li>`;

// Options lists the ways out of a problem, the one that loses the least data first.
const Options = ({ options }) => html`<ol class="options">
  ${options.map(({ text, command }) => html`<li>${text} ${command && html`<${Command} text=${command} />`}</li>`)}
</ol>`;

// Remedy is a button that runs the command or a link to its output. Approvals link to the plan for review.
function Remedy({ command, subject, of }) {
  const [path, name] = command.startsWith("gitswarm approve") && live.stacks.has(subject)
    ? [`stacks/${encodeURIComponent(subject)}/changes`, "Review"] : linkFor(command) ?? [];
  if (!path) return html`<${ActionButton} command=${command} />`;
  const here = path === `stacks/${encodeURIComponent(of)}` || location.hash === `#/${path}`;
  return !here && html`<a href="#/${path}">${name}</a>`;
}

// Subject links to the stack or node with the given name.
function Subject({ name }) {
  if (live.stacks.has(name)) return html`<a href="#/stacks/${encodeURIComponent(name)}">${name}</a>`;
  if ([...live.nodes.values()].some((node) => node.hostname === name)) return html`<a href="#/machines/${encodeURIComponent(name)}">${name}</a>`;
  return name;
}
