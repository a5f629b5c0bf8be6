// @ts-nocheck
// Cron jobs, their runs and the output of each run.
import { html, StatusBadge, useState, useTick } from "./view.js";
import { live } from "./live.js";
import { mutate } from "./ask.js";
import { formatDuration, now } from "./time.js";
import { canOperate, Operation, OperatorsOnly } from "./operation.js";
import { maxLines, Output } from "./output.js";
import { age, detail, Facts, linkTo, Notice, ListPage, sortedStacks, Table, useResource } from "./list-page.js";

const nameOf = (run) => run.id.split("/")[1];

const schedule = ({ starts }) => html`<code>${starts.schedule}</code> <span class="muted">${starts.timeZone ?? "UTC"}</span>`;
const nextRun = ({ starts }) => (starts.waits ? html`<${StatusBadge} word="waiting" />${detail(starts.waits)}`
  : starts.next && `in ${formatDuration(Date.parse(starts.next) - now())}`);
const lastResult = ({ starts }) => (starts.result
  ? html`<${StatusBadge} word=${starts.failed ? "failed" : starts.result} />${detail(starts.failed && starts.result)}` : "no scheduled run yet");

const jobsOf = (stacks) => stacks.flatMap((stack) => stack.services).filter((service) => service.starts);

export function CronPage({ names: [id] }) {
  useTick();
  const jobs = jobsOf(sortedStacks());
  if (id) {
    const job = jobs.find((item) => item.id === id);
    return html`<${ListPage} title=${id} back=${["cron", "Cron jobs"]}>
      ${job ? html`<${Job} job=${job} />` : html`<${Notice}>Cron job not found.<//>`}
    <//>`;
  }
  return html`<${ListPage} title="Cron jobs" intro="Services that run on a schedule. Select one to read its output."><${Jobs} jobs=${jobs} /><//>`;
}

export function StackJobs({ stack }) {
  useTick();
  return html`<section class="list-page" aria-label="Cron jobs"><${Jobs} jobs=${jobsOf([stack])} /></section>`;
}

const Jobs = ({ jobs }) => html`
  <${Table} rows=${jobs.toSorted((a, b) => !a.starts.failed - !b.starts.failed)}
    empty=${html`No cron jobs. To schedule a service, add <code>x-gitswarm: {schedule: "15 3 * * *"}</code> to it.`}
    columns=${{
      Job: (job) => html`<a href=${linkTo("cron", job.id)}>${job.id}</a>`,
      "Last result": lastResult, "Last scheduled": (job) => age(job.starts.last), "Next run": nextRun, Schedule: schedule,
      Actions: canOperate() && ((job) => html`<${RunNow} job=${job} onStart=${() => location.assign(linkTo("cron", job.id))} />`),
    }} />
  <${OperatorsOnly} what="Running a job" />`;

const RunNow = ({ job, onStart }) => html`<${Operation} name="Run now" subject=${job.id}
  plan=${() => ({ lines: [{ text: "The job will run once with the deployed revision. Its schedule does not change." }], command: `gitswarm run --detach ${job.id}` })}
  run=${() => mutate("POST", "v1/runs", { service: job.id }).then(onStart).then(() => "")} />`;

function Job({ job }) {
  const stack = job.id.split("/")[0];
  const [tasks, problem] = useResource("v1/tasks", { target: job.id, all: true }, live.stackVersions.get(stack));
  const [selected, select] = useState();
  const runs = tasks?.filter((task) => task.runBy).sort((a, b) => Date.parse(b.created) - Date.parse(a.created));
  const shown = runs?.find((run) => run.id === selected) ?? runs?.[0];
  return html`
    <${Facts} of=${{
      "Last result": lastResult(job), "Next run": nextRun(job), Schedule: schedule(job), Stack: html`<a href=${linkTo("stacks", stack)}>${stack}</a>`,
    }} />
    <div class="tools"><${RunNow} job=${job} onStart=${({ id }) => select(id)} /></div>
    <${OperatorsOnly} what="Running a job" />
    <section aria-labelledby="runs"><h2 id="runs">Runs</h2>
      <${Table} rows=${runs} problem=${problem} empty="This job has not run yet." columns=${{
        Run: nameOf,
        Result: (run) => html`<${StatusBadge} word=${run.state === "healthy" ? "running" : run.state} />${detail(run.exit ? `exit code ${run.exit}` : run.state !== "complete" && run.message)}`,
        Started: (run) => age(run.created),
        Duration: (run) => run.started && formatDuration((run.ended ? Date.parse(run.ended) : now()) - Date.parse(run.started)),
        "Started by": (run) => run.runBy,
        Node: (run) => run.hostname,
        Output: (run) => html`<button aria-label="Show output of ${nameOf(run)}" aria-pressed=${run === shown} onClick=${() => select(run.id)}>Show</button>`,
      }} />
    </section>
    ${shown && html`<section aria-labelledby="output"><h2 id="output">Output of ${nameOf(shown)}</h2>
      <${Output} key=${shown.id + shown.ended} query=${{ target: shown.id, tail: maxLines, follow: !shown.ended }} />
    </section>`}`;
}
