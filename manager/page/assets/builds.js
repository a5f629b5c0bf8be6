// The builds of a stack's newest revision and their output, like `gitswarm logs --build`.
import { html, ErrorMessage, StatusBadge, useEffect, useState, useTick } from "./view.js";
import { streamLines } from "./ask.js";
import { Lines, parseLine } from "./logs.js";
import { ago, shortRevision } from "./time.js";

const maxLines = 2000;

export function Builds({ stack }) {
  useTick();
  const builds = stack.builds ?? [];
  if (!builds.length) return html`<p class="muted">No builds.</p>`;
  return html`<section aria-label="Builds" class="logs">
    <table class="builds">
      <thead><tr><th>Services</th><th>State</th><th>Revision</th><th>Node</th><th>Started</th><th>Step</th></tr></thead>
      <tbody>${builds.map((build) => html`<tr key=${build.id}>
        <th scope="row">${build.services.join(", ")}</th>
        <td><${StatusBadge} word=${build.state} /></td>
        <td><code>${shortRevision(build.revision)}</code></td>
        <td>${build.node ?? "–"}</td>
        <td>${ago(build.started) || "–"}</td>
        <td>${build.step ? html`<code>${build.step}</code>` : "–"}</td>
      </tr>`)}</tbody>
    </table>
    <${Output} key=${builds.map((build) => build.id + build.started + build.state).join()} target=${stack.name}
      follow=${builds.some((build) => build.state === "running")} />
  </section>`;
}

// Output shows the log from its start. Build output has no timestamps to resume from, so the
// component is replaced whenever a build changes its state or starts again.
function Output({ target, follow }) {
  const [lines, setLines] = useState([]);
  const [problem, setProblem] = useState(null);
  useEffect(() => {
    const controller = new AbortController();
    const read = async () => {
      for await (const batch of streamLines("v1/logs", { target, build: true, follow }, controller.signal)) {
        const fresh = batch.map((line) => ({ ...parseLine(line), at: null, from: line.task.split("/")[1] }));
        setLines((previous) => [...previous, ...fresh].slice(-maxLines));
      }
    };
    read().catch((error) => controller.signal.aborted || setProblem(error));
    return () => controller.abort();
  }, [target, follow]);
  return html`${problem && html`<${ErrorMessage} problem=${problem} />`}<${Lines} shown=${lines} />`;
}
