// What is wrong, the worst first, each with the command that helps.
import { html, Command, Word } from "./view.js";
import { live } from "./live.js";
import { Act } from "./act.js";
import { placeOf } from "./commands.js";

export function Problems({ problems }) {
  const rolls = problems.filter((problem) => problem.kind === "ROLL");
  const wrong = problems.filter((problem) => problem.kind !== "ROLL");
  return html`
    <section class="problems" aria-labelledby="problems">
      <h2 id="problems" class=${wrong.length ? "" : "good"}>${wrong.length ? html`Needs attention <span class="count">${wrong.length}</span>` : "Nothing needs attention"}</h2>
      <${List} problems=${wrong} />
    </section>
    ${rolls.length > 0 && html`<section class="problems" aria-labelledby="rolls">
      <h2 id="rolls">Rolling out <span class="count">${rolls.length}</span></h2>
      <${List} problems=${rolls} />
    </section>`}`;
}

export const List = ({ problems, of }) => problems.length > 0 && html`
  <ul>${problems.map((problem) => html`<${Problem} key=${problem.kind + problem.subject + problem.command} of=${of} ...${problem} />`)}</ul>`;

const Problem = ({ kind, subject, text, command, of }) => html`<li>
  <${Word} word=${kind} />
  <div>${subject !== of && html`<strong><${Subject} name=${subject} /></strong> `}${text}</div>
  ${command && html`<div class="help"><${Help} command=${command} subject=${subject} of=${of} /><${Command} text=${command} /></div>`}
</li>`;

// Help does what the command does, or leads to what it prints. A plan is looked at first.
function Help({ command, subject, of }) {
  const [place, name] = command.startsWith("gitswarm approve") && live.stacks.has(subject)
    ? [`stacks/${encodeURIComponent(subject)}/changes`, "Review"] : placeOf(command) ?? [];
  if (!place) return html`<${Act} command=${command} />`;
  const here = place === `stacks/${encodeURIComponent(of)}` || location.hash === `#/${place}`;
  return !here && html`<a href="#/${place}">${name}</a>`;
}

// Subject leads to the stack or machine of that name.
function Subject({ name }) {
  if (live.stacks.has(name)) return html`<a href="#/stacks/${encodeURIComponent(name)}">${name}</a>`;
  if ([...live.nodes.values()].some((node) => node.hostname === name)) return html`<a href="#/machines/${encodeURIComponent(name)}">${name}</a>`;
  return name;
}
