// @ts-nocheck
// The names of stored variables, secrets and configs, like `gitswarm var ls` and `secret ls`. Values
// can be set, but only exposed ones are shown.
import { html, ErrorMessage, StatusBadge, useState } from "./view.js";
import { live } from "./live.js";
import { mutate } from "./ask.js";
import { canOperate, Operation, OperatorsOnly } from "./operation.js";
import { age, ClusterWideOnly, linkTo, ListPage, refresh, Select, sortedStacks, Table, useResource } from "./list-page.js";

const changeVariables = (stack, change) => mutate("POST", `v1/stacks/${encodeURIComponent(stack)}/variables`, change);
const base64 = (text) => btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

const Name = ({ name }) => html`<code>${name}</code>`;
const lastChange = { Changed: ({ changed }) => age(changed), "Changed by": ({ by }) => by };

const intro = "Values are stored encrypted. Only those that a stack exposes are shown here. A change rolls out at once.";

export const VariablesPage = ({ names: [stack] }) => html`
  <${ListPage} title="Variables and secrets" intro=${intro}>
    <${OperatorsOnly} what="Setting a value" />
    <section aria-labelledby="variables"><h2 id="variables">Variables</h2><${AllVariables} initial=${stack ?? ""} /></section>
    <section aria-labelledby="secrets"><h2 id="secrets">External secrets and configs</h2><${live.viewer.source ? ClusterWideOnly : Secrets} /></section>
  <//>`;

export const StackVariables = ({ stack }) => html`<section class="list-page" aria-label="Variables">
  <p class="muted">${intro}</p>
  <${Variables} stack=${stack.name} />
  <${OperatorsOnly} what="Setting a value" />
</section>`;

function AllVariables({ initial }) {
  const [stack, setStack] = useState(initial);
  const stacks = new Set([...sortedStacks().filter(({ preview }) => !preview).map(({ name }) => name), initial].filter(Boolean));
  return html`
    <${Select} label="Stack" value=${stack} options=${[["", "all"], ...stacks]} onChange=${setStack} />
    <${Variables} stack=${stack} />`;
}

// Variables lists the variables of a stack, or of all stacks if it is empty.
function Variables({ stack }) {
  const [scope, setScope] = useState("stack");
  const [variables, problem] = useResource("v1/variables", { stack, public: true });
  return html`
    <${Table} rows=${variables} problem=${problem} keyOf=${(variable) => `${variable.stack} ${variable.name} ${variable.preview}`}
      empty=${html`No variables. To store a whole file, run <code>gitswarm var import ${stack || "STACK"} .env</code>.`}
      columns=${{
        Name, Stack: !stack && ((variable) => html`<a href=${linkTo("stacks", variable.stack)}>${variable.stack}</a>`),
        Value: variableValue, State: variableState,
        ...lastChange, Actions: canOperate() && removeVariable,
      }} />
    ${canOperate() && (stack ? html`
      <${ValueForm} key=${stack} what="variable" save=${(name, value) => changeVariables(stack, { set: { [name]: value }, preview: scope === "previews" })}>
        <${Select} label="For" value=${scope} options=${[["stack", stack], ["previews", "its previews"]]} onChange=${setScope} />
      <//>` : html`<p class="muted tools">Choose a stack to set a variable.</p>`)}`;
}

/**
 * Shows an exposed value, and says where a hidden one comes from.
 * @param {{public?: string, exposed: boolean, generated?: boolean}} variable
 */
function variableValue({ public: value, exposed, generated }) {
  if (value !== undefined) return html`<code>${value}</code> <span class="muted">exposed</span>`;
  return html`<span class="muted">${generated ? "generated" : exposed ? "may be exposed" : "hidden"}</span>`;
}

function variableState({ preview, unused, outdated, deployed }) {
  if (preview) return "for previews";
  if (unused) return html`<span class="muted">no service uses it</span>`;
  if (deployed) return html`<span class="good">deployed</span>`;
  return html`<${StatusBadge} word="not deployed" />${outdated && " (an older value runs)"}`;
}

// A generated value cannot be removed while its stack declares it.
const removeVariable = ({ stack, name, preview, generated, unused }) => (!generated || unused) && html`<${Operation} name="Remove" subject="${name} of ${stack}" danger
  plan=${() => ({
    text: `${preview ? `Previews of ${stack}` : stack} will be deployed without ${name}.`, command: `gitswarm var rm ${stack} ${name}${preview ? " --preview" : ""}`,
  })}
  run=${() => changeVariables(stack, { remove: [name], preview }).then(({ text }) => text)} />`;

function Secrets() {
  const [kind, setKind] = useState("secret");
  const [secrets, problem] = useResource("v1/secrets");
  return html`
    <${Table} rows=${secrets} problem=${problem} keyOf=${(secret) => `${secret.kind} ${secret.name}`}
      empty=${html`No secrets or configs are stored in the cluster. Stacks refer to them with <code>external: true</code>.`}
      columns=${{ Name, Kind: (secret) => secret.kind, ...lastChange }} />
    ${canOperate() && html`<${ValueForm} what=${kind} save=${(name, value) => mutate("POST", "v1/secrets", { name, kind, content: base64(value) })}>
      <${Select} label="Kind" value=${kind} options=${["secret", "config"]} onChange=${setKind} />
    <//>`}`;
}

// The value is a text area, because a password field would drop the line breaks of a pasted key.
// Spell checking is off, because browsers may send the text to a service.
function ValueForm({ what, save, children }) {
  const [result, setResult] = useState({});
  const onSubmit = async (event) => {
    event.preventDefault();
    const { key, content } = event.target.elements;
    setResult({ text: "Saving…" });
    try {
      setResult({ text: (await save(key.value.trim(), content.value)).text });
      key.value = content.value = "";
      refresh();
    } catch (problem) {
      setResult({ problem });
    }
  };
  return html`
    <form class="line tools" aria-label="Set a ${what}" autocomplete="off" onSubmit=${onSubmit}>
      <label>Name <input name="key" required maxlength="255" spellcheck=${false} autocapitalize="off" /></label>
      <label>Value <textarea name="content" rows="1" spellcheck=${false} autocapitalize="off"></textarea></label>
      ${children}
      <button class="main">Set ${what}</button>
    </form>
    <p role="status" class="muted">${result.text}</p>
    ${result.problem && html`<${ErrorMessage} problem=${result.problem} />`}`;
}
