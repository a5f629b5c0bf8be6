// A button that runs a command. Where containers stop, it asks first. With typed, the command
// stands beside it: a tooltip needs a mouse.
import { html, useEffect, useRef, useState } from "./view.js";
import { live } from "./live.js";
import { act, ask } from "./ask.js";
import { may, runOf } from "./commands.js";

export function Act({ command, name, main, typed }) {
  const [asked, setAsked] = useState(false);
  const [said, say] = useState(null);
  const run = runOf(command);
  if (!run || !may(live.viewer, run.role)) return null;
  const go = async () => {
    setAsked(false);
    say({ text: "…" });
    try {
      say({ text: (await act(...run.request))?.text ?? "done" });
    } catch (refused) {
      say({ text: refused.message + (refused.remedy ? ` → ${refused.remedy}` : ""), bad: true });
    }
  };
  return html`<span class="act">
    <button class=${main ? "main" : ""} onClick=${() => (run.asks ? setAsked(true) : go())} title=${command}>${name ?? run.name}</button>
    ${typed && html`<code>${command}</code>`}
    <span role="status" class=${said?.bad ? "bad" : "muted"}>${said?.text}</span>
    ${asked && html`<${Question} run=${run} command=${command} yes=${go} no=${() => setAsked(false)} />`}
  </span>`;
}

function Harmed({ how, replicas }) {
  return replicas?.length > 0 && html`<p class="wait">${how}</p><ul>${replicas.map((each) => html`<li key=${each}>${each}</li>`)}</ul>`;
}

function Question({ run, command, yes, no }) {
  const dialog = useRef();
  const [node, setNode] = useState({});
  const [warnings, setWarnings] = useState(run.dryRun ? null : []); // null until the dry run has ended
  useEffect(() => {
    dialog.current.showModal();
    if (run.stops) ask(run.stops).then(setNode, () => {});
    if (run.dryRun) {
      const [method, path, body] = run.request;
      act(method, path, { ...body, dry_run: true }).then((done) => setWarnings(done.warnings ?? []), (failed) => setWarnings([`The dry run failed: ${failed.message}`]));
    }
  }, []);
  return html`<dialog ref=${dialog} onClose=${no} aria-labelledby="question">
    <h2 id="question">${run.name}?</h2>
    <p>${run.asks}</p>
    <${Harmed} how="This stops what no other machine can take, until this one is active again:" replicas=${node.mustStop} />
    <${Harmed} how="These replicas move away from their data, which stays in these folders of this machine:" replicas=${node.leftBehind} />
    ${warnings?.map((warning) => html`<p class="wait" key=${warning}>${warning}</p>`)}
    <p><code>${command}</code></p>
    <form method="dialog"><button autofocus>Cancel</button><button type="button" class="main" disabled=${!warnings} onClick=${yes}>${run.name}</button></form>
  </dialog>`;
}
