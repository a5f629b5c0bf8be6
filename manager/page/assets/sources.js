// @ts-nocheck
// The repositories that the cluster follows, like `gitswarm source ls`, and their pending approvals.
import { html, StatusBadge, useTick } from "./view.js";
import { live } from "./live.js";
import { mutate } from "./ask.js";
import { shortRevision } from "./time.js";
import { ActionButton } from "./act.js";
import { approve } from "./actions.js";
import { hasRole } from "./roles.js";
import { Commit, repositoryURL } from "./links.js";
import { Problems, selectProblems } from "./problems.js";
import { Operation, OperatorsOnly } from "./operation.js";
import { age, byName, ExternalLink, Facts, linkTo, ListPage, Notice, sortedStacks } from "./list-page.js";

const nameOf = (source) => source.environment ?? source.id;

export function SourcesPage() {
  useTick();
  const sources = [...live.sources.values()].sort((a, b) => byName(nameOf(a), nameOf(b)));
  return html`<${ListPage} title="Sources" intro="The git repositories that the cluster deploys from.">
    ${sources.map((source) => html`<${Source} key=${source.id} source=${source} />`)}
    ${!sources.length && html`<${Notice}>The cluster follows no repository. Add one with <code>gitswarm source add URL</code>.<//>`}
    ${!hasRole(live.viewer, "ci") && html`<p class="muted tools">Syncing requires the ci role.</p>`}
  <//>`;
}

async function sync({ id }) {
  const source = await mutate("POST", `v1/sources/${encodeURIComponent(id)}/sync`);
  if (source.problem) throw new Error(source.problem);
  return `Fetched ${shortRevision(source.head)}.`;
}

function Source({ source }) {
  const pending = sortedStacks().filter((stack) => stack.source === source.id && stack.problem?.plan);
  const plans = [...new Set(pending.map((stack) => stack.problem.plan))];
  const problems = selectProblems(({ subject, kind }) => subject === source.id && kind !== "ASK"); // approvals are listed below
  return html`<section class="card" aria-label="Source ${source.id}">
    <div class="line">
      <h2>${nameOf(source)} ${source.sync && html`<${StatusBadge} word=${source.sync} />`}</h2>
      <${Operation} name="Sync now" subject=${nameOf(source)} role="ci" run=${() => sync(source)} />
    </div>
    <${Problems} problems=${problems} of=${source.id} />
    <${Facts} of=${{
      Repository: html`<${ExternalLink} url=${repositoryURL(source.url) || source.url} />`, Branch: source.branch, Directory: source.path,
      "Newest commit": source.head && html`<${Commit} stack=${{ source: source.id }} revision=${source.head} />`,
      "Last response": age(source.seen), "Poll interval": source.poll, ID: source.environment && source.id,
      Stacks: source.stacks?.length > 0 && source.stacks.map((name, i) => html`${i > 0 && ", "}<a href=${linkTo("stacks", name)}>${name}</a>`),
    }} />
    ${source.passedOver?.map(({ file, text }) => html`<p class="muted">Skipped ${file}: ${text}</p>`)}
    ${plans.map((plan) => html`<${Approval} key=${plan} plan=${plan} stacks=${pending.filter((stack) => stack.problem.plan === plan)} />`)}
  </section>`;
}

const Approval = ({ plan, stacks }) => html`
  <h3 class="tools">Waiting for approval</h3>
  <ul class="choices">${stacks.map(({ name, problem }) => html`<li key=${name}>
    <span><strong>${name}</strong> ${problem.text}</span><a href=${linkTo("stacks", `${name}/changes`)}>Review changes to ${name}</a>
  </li>`)}</ul>
  <${ActionButton} main action=${approve(plan)} />
  <${OperatorsOnly} what="Approving" />`;
