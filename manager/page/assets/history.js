// What became of a stack's revisions, and what happened to it.
import { html, Missing, useState, Word } from "./view.js";
import { ago, day, short } from "./time.js";
import { useAnswer } from "./answer.js";
import { Act } from "./act.js";
import { Diff } from "./diff.js";
import { Events } from "./events.js";
import { whose } from "./stacks.js";

export function History({ stack, changed }) {
  const [rollouts, problem] = useAnswer(`v1/stacks/${encodeURIComponent(stack.name)}/history`, {}, changed);
  return html`
    <section aria-labelledby="rollouts"><h2 id="rollouts">Rollouts</h2>
      ${problem && html`<${Missing} problem=${problem} />`}
      ${rollouts && html`<ol class="history">${rollouts.map((rollout) => html`<${Entry} key=${rollout.id} stack=${stack} rollout=${rollout} />`)}</ol>`}
      ${rollouts?.length === 0 && html`<p class="muted">None yet.</p>`}
    </section>
    <${Events} stack=${stack.name} />`;
}

function Entry({ stack, rollout }) {
  const [open, setOpen] = useState(false);
  const revision = short(rollout.revision), at = rollout.over ?? rollout.began;
  const back = rollout.phase === "healthy" && rollout.revision !== stack.running;
  return html`<li>
    <${Word} word=${rollout.phase} />
    <div><code>${revision}</code> ${whose(rollout)}${rollout.why && html`<br /><span class="muted">${rollout.why}</span>`}</div>
    <div class="help">
      ${back && html`<${Act} command="gitswarm rollback ${stack.name} ${rollout.revision.split(":")[1].slice(0, 7)}" name="Go back to this" />`}
      <button class="plain" aria-expanded=${open} aria-label="What changed in ${revision}" onClick=${() => setOpen(!open)}>What changed</button>
    </div>
    <time class="muted" datetime=${at} title=${day(at)}>${ago(rollout.over) || "now"}</time>
    ${open && html`<div class="diff"><${Diff} stack=${stack.name} rollout=${rollout} /></div>`}
  </li>`;
}
