// The problem list, most severe first: a headline, a safe action and details on request.
import { html, Command, StatusBadge, useState } from "./view.js";
import { live } from "./live.js";
import { ActionButton } from "./act.js";
import { actionFor, linkFor } from "./commands.js";

const maxVisible = 5; // so that the stacks stay on the first screen
const labels = { NODE: "Node", GIT: "Git", FAIL: "Failed", DENY: "Refused", DOWN: "Down", WARN: "Warning", ASK: "Approval", WAIT: "Waiting", HOLD: "On hold", ROLL: "Rolling" };

export function Problems({ problems, of }) {
  const [all, setAll] = useState(false);
  const shown = all ? problems : problems.slice(0, maxVisible);
  const seen = {}; // keys must not depend on other problems, or open details would close
  const keyOf = ({ kind, subject, command }, id = kind + subject + command) => id + (seen[id] = (seen[id] ?? 0) + 1);
  return problems.length > 0 && html`<section class="problems" aria-label="Needs attention">
    <ul>${shown.map((problem) => html`<${Problem} key=${keyOf(problem)} of=${of} ...${problem} />`)}</ul>
    ${shown.length < problems.length && html`<button class="plain" onClick=${() => setAll(true)}>Show all ${problems.length} problems</button>`}
  </section>`;
}

function Problem(problem) {
  const { kind, subject, text, command = "", advice, of } = problem;
  const [open, setOpen] = useState(false);
  const action = actionFor(command), safe = action && !action.danger;
  const [path, name] = pageFor(problem) ?? [];
  const here = location.hash === `#/${path}` || path === `stacks/${of}`;
  return html`<li>
    <${StatusBadge} word=${kind} label=${labels[kind]} />
    <div class="headline ${open ? "open" : ""}">${subject !== of && html`<strong><${Subject} name=${subject} /></strong> `}${open ? text : text.split(/; |\. (?=[A-Z])|\n/)[0]}</div>
    <div class="help">
      ${safe ? html`<${ActionButton} command=${command} />` : path && !here && html`<a class="action" href="#/${path}">${name}</a>`}
      <button class="plain" aria-expanded=${open} aria-label="Details of ${subject}" onClick=${() => setOpen(!open)}>Details</button>
    </div>
    ${open && html`<div class="details">
      ${advice && html`<ol class="options">${advice.options.map((option) => html`<li>${option.text} ${option.command && html`<${Command} text=${option.command} />`}</li>`)}</ol>`}
      ${command && html`<div class="help">${!safe && html`<${ActionButton} command=${command} />`}<${Command} text=${command} /></div>`}
    </div>`}
  </li>`;
}

// pageFor returns the path and link text of the page on which a problem can be examined or solved.
function pageFor({ subject, command = "", advice }) {
  const stack = live.stacks.has(subject) && `stacks/${encodeURIComponent(subject)}`;
  if (advice) return [`volumes/${encodeURI(subject)}`, "Recover volume"];
  if (command.startsWith("gitswarm approve")) return [stack ? `${stack}/changes` : `plan/${encodeURIComponent(subject)}`, "Review"];
  const [, id, owner] = /^gitswarm logs (([^\s/]+)\/\S+)/.exec(command) ?? [];
  if (live.stacks.get(owner)?.services.some((service) => service.id === id && service.starts)) return [`cron/${encodeURI(id)}`, "View job"];
  return linkFor(command) ?? (stack ? [stack, "View stack"] : null);
}

// Subject links to the stack or node with the given name, and names a source by its environment.
function Subject({ name }) {
  if (live.stacks.has(name)) return html`<a href="#/stacks/${encodeURIComponent(name)}">${name}</a>`;
  if ([...live.nodes.values()].some((node) => node.hostname === name)) return html`<a href="#/machines/${encodeURIComponent(name)}">${name}</a>`;
  return live.sources.get(name)?.environment ?? name;
}
