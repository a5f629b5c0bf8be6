// @ts-nocheck
// Builds and their output, like `gitswarm logs --build`.
import { html, StatusBadge, useTick } from "./view.js";
import { live } from "./live.js";
import { formatDuration, now } from "./time.js";
import { ActionButton } from "./act.js";
import { retry } from "./actions.js";
import { Commit } from "./links.js";
import { Output } from "./output.js";
import { age, detail, linkTo, ListPage, Table, useResource } from "./list-page.js";

const idOf = (build) => `${build.stack}/${build.id}`;
const versionOf = (build) => build.id + build.started + build.state;

const columns = {
  State: (build) => html`<${StatusBadge} word=${build.state} />`,
  Revision: (build) => html`<span class="revision"><${Commit} stack=${live.stacks.get(build.stack) ?? {}} revision=${build.revision} /></span>`,
  Node: (build) => build.node,
  Started: (build) => age(build.started),
  Duration: ({ started, finished }) => started && formatDuration((finished ? Date.parse(finished) : now()) - Date.parse(started)),
  Step: ({ step, error, file, line }) => (step || error) && html`<code>${step}</code>${detail(line ? `${file ?? "dockerfile_inline"}:${line}: ${error}` : error)}`,
};

// Builds is the stack tab with the builds of the newest revision.
export function Builds({ stack }) {
  useTick();
  const builds = stack.builds?.map((build) => ({ ...build, stack: stack.name })) ?? [];
  const query = { target: stack.name, build: true, follow: builds.some((build) => build.state === "running") };
  return html`<section aria-label="Builds" class="logs">
    <${Table} rows=${builds} empty="No builds." columns=${{ Services: (build) => build.services.join(", "), ...columns }} />
    ${builds.length > 0 && html`<${Output} key=${builds.map(versionOf).join()} query=${query} />`}
  </section>`;
}

export function BuildsPage({ names: [id] }) {
  const [builds, problem] = useResource("v1/builds");
  if (id) return html`<${Build} rows=${builds?.filter((build) => idOf(build) === id)} problem=${problem} stack=${id.split("/")[0]} />`;
  return html`<${ListPage} title="Builds" intro="The images that the cluster built, newest first. Select one to read its log.">
    <${Table} rows=${builds} problem=${problem} keyOf=${idOf}
      empty=${html`No builds yet. Give a service a <code>build:</code> section and push it.`}
      columns=${{ Build: (build) => html`<a href=${linkTo("builds", idOf(build))}>${build.stack}/${build.services.join(", ")}</a>`, ...columns }} />
  <//>`;
}

function Build({ stack, rows, problem }) {
  const build = rows?.[0];
  const newest = live.stacks.get(stack)?.builds?.some(({ id }) => id === build?.id);
  return html`<${ListPage} title="Build of ${stack}" back=${["builds", "Builds"]}>
    <${Table} rows=${rows} problem=${problem} empty="This build is no longer retained."
      columns=${{ Services: ({ services }) => html`<a href=${linkTo("stacks", stack)}>${services.join(", ")}</a>`, ...columns }} />
    ${newest && build.state === "failed" && html`<div class="tools"><${ActionButton} action=${retry(stack)} /></div>`}
    ${build && html`<${Output} key=${versionOf(build)} query=${{
      target: `${stack}/${build.services[0]}`, build: true, revision: newest ? "" : build.revision, follow: build.state === "running",
    }} />`}
  <//>`;
}
