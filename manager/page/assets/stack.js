// One stack: why it is as it is, its replicas, its log and its history.
import { html, Word } from "./view.js";
import { live } from "./live.js";
import { short } from "./time.js";
import { List } from "./problems.js";
import { Rollout } from "./rollout.js";
import { Replicas } from "./replicas.js";
import { Logs } from "./logs.js";
import { Usage } from "./usage.js";
import { History } from "./history.js";
import { Changes } from "./plan.js";
import { Acts } from "./acts.js";

const tabs = [
  { at: "", name: "Replicas", draw: Replicas },
  { at: "logs", name: "Logs", draw: Logs },
  { at: "usage", name: "Usage", draw: Usage },
  { at: "history", name: "History", draw: History },
  { at: "changes", name: "Changes", draw: Changes, shown: (stack) => stack.head !== stack.running },
];

export function Stack({ names: [name, at = "", revision] }) {
  const stack = live.stacks.get(name);
  if (!stack) return html`<h1 tabindex="-1">${name}</h1><p>There is no stack of this name. <a href="#/">The overview</a> has them all.</p>`;
  const tab = tabs.find((each) => each.at === at) ?? tabs[0];
  const concerns = (subject) => subject === name || subject === stack.source || subject.startsWith(`${name}/`); // the last is a volume
  const problems = live.cluster.problems.filter((problem) => !["NODE", "ROLL"].includes(problem.kind) && concerns(problem.subject));
  return html`
    <p class="back"><a href="#/">Overview</a></p>
    <div class="line">
      <h1 tabindex="-1">${name}</h1><${Word} word=${stack.runtime} /><${Word} word=${stack.sync} />
      <${Acts} stack=${stack} />
    </div>
    <${Revisions} stack=${stack} why=${!problems.length && stack.sync !== "rolling" && stack.why} />
    ${problems.length > 0 && html`<section class="problems" aria-label="Needs attention"><${List} problems=${problems} of=${name} /></section>`}
    <${Findings} findings=${[...(stack.problem?.findings ?? []), ...(stack.warnings ?? [])]} />
    <${Rollout} stack=${stack} />
    <nav class="tabs" aria-label="Of this stack">
      ${tabs.filter((each) => each === tab || !each.shown || each.shown(stack)).map((each) => html`<a href="#/stacks/${encodeURIComponent(name)}${each.at && `/${each.at}`}" aria-current=${each === tab ? "page" : null}>${each.name}</a>`)}
    </nav>
    <${tab.draw} stack=${stack} revision=${revision} changed=${live.touched.get(name)} />`;
}

// Revisions are one while all is well. If not, each says what it is, as the command line does.
function Revisions({ stack, why }) {
  const { head, accepted, running } = stack;
  if (head === running && accepted === running) return html`<p class="revisions">running <code>${short(running)}</code></p>`;
  return html`<p class="revisions">
    ${Object.entries({ head, accepted, running }).map(([name, revision]) => html`<span>${name} <code>${short(revision) || "–"}</code></span> `)}
    ${why && html`<br />${why}`}
  </p>`;
}

const Findings = ({ findings }) => findings.length > 0 && html`<ul class="findings">
  ${findings.map((found) => html`<li><${Word} word=${found.class} /> <code>${found.file}${found.line > 0 && `:${found.line}`}</code> ${found.text} <span class="muted">${found.rule}</span></li>`)}
</ul>`;
