// @ts-nocheck
// The stack detail page: status, replicas, logs and history.
import { html, StatusBadge } from "./view.js";
import { live } from "./live.js";
import { Commit, environmentOf, PullRequest, Sites } from "./links.js";
import { lastRollout } from "./stacks.js";
import { Problems, selectProblems, stackOf } from "./problems.js";
import { Rollout } from "./rollout.js";
import { StackActions } from "./acts.js";
import { useComponent } from "./lazy.js";
import { stackTabs as tabs } from "./pages.js";

export function Stack({ names: [name, at = "", argument] }) {
  const stack = live.stacks.get(name);
  const tab = tabs.find((item) => item.at === at) ?? tabs[0];
  const content = useComponent(tab);
  if (!stack) return html`<h1 tabindex="-1">${name}</h1><p>Stack not found. See <a href="#/">all stacks</a>.</p>`;
  const concerns = (problem) => stackOf(problem) === name || problem.subject === stack.source || stack.volumes?.some(({ volume }) => volume === problem.subject);
  const problems = selectProblems((problem) => concerns(problem) && (problem.kind !== "ROLL" || stack.sync === "building")); // a rollout has its own section
  return html`
    <p class="back"><a href="#/">Stacks</a>${environmentOf(stack) && html`<span class="muted"> / ${environmentOf(stack)}</span>`}</p>
    <div class="line">
      <h1 tabindex="-1">${name}</h1><${StatusBadge} word=${stack.runtime} /><${StatusBadge} word=${stack.sync} />
      <${Sites} stack=${stack} max=${4} />
      <${StackActions} stack=${stack} />
    </div>
    <${Revisions} stack=${stack} why=${!problems.length && stack.sync !== "rolling" && stack.why} />
    <${Problems} problems=${problems} of=${name} />
    <${Findings} findings=${[...(stack.problem?.findings ?? []), ...(stack.warnings ?? [])]} />
    <${Rollout} stack=${stack} />
    ${stack.upgrades?.map((line) => html`<p class="muted" key=${line}>${line}</p>`)}
    <nav class="tabs" aria-label="Stack sections">
      ${tabs.filter((item) => item === tab || !item.shown || item.shown(stack)).map((item) => html`<a href="#/stacks/${encodeURIComponent(name)}${item.at && `/${item.at}`}" aria-current=${item === tab ? "page" : null}>${item.name}</a>`)}
    </nav>
    ${content && html`<${content} stack=${stack} argument=${argument} changed=${live.stackVersions.get(name)} />`}`;
}

// Revisions shows the head, accepted and running revisions like the CLI, or just one if they are equal.
function Revisions({ stack, why }) {
  const { head, accepted, running } = stack;
  const revisions = head === running && accepted === running ? { running } : { running, accepted, head };
  return html`<p class="revisions">
    ${Object.entries(revisions).map(([name, revision]) => html`<span>${name} <${Commit} stack=${stack} revision=${revision ?? ""} /></span> `)}
    ${stack.rollout?.phase === "healthy" && html`<span>${lastRollout(stack)}</span>`}
    <${PullRequest} stack=${stack} subject=${stack.rollout?.subject} />
    ${why && html`<br />${why}`}
  </p>`;
}

const Findings = ({ findings }) => findings.length > 0 && html`<ul class="findings">
  ${findings.map((found) => html`<li><${StatusBadge} word=${found.class} /> <code>${found.file}${found.line > 0 && `:${found.line}`}</code> ${found.text} <span class="muted">${found.rule}</span></li>`)}
</ul>`;
