// The names of stored variables, secrets and configs, like `gitswarm var ls` and `secret ls`. Values
// can be set, but only exposed ones are shown.
import { html, ErrorMessage, StatusBadge, useState } from "./view.js";
import { live } from "./live.js";
import { mutate } from "./ask.js";
import { canOperate, OperatorsOnly } from "./operation.js";
import { age, ClusterWideOnly, linkTo, ListPage, refresh, Select, sortedStacks, Table, useResource } from "./list-page.js";
import { EditButtons, emptyDraft, ValueField, VariableEditor } from "./variable-editor.js";

/** @typedef {Record<string, false | ((row: API.Variable) => unknown)>} VariableColumns */

/** @param {string} text */
const base64 = (text) => btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));

const intro = "Values are stored encrypted. Only those that a stack exposes are shown here.";

/** @param {{ names: (string | undefined)[] }} props */
export const VariablesPage = ({ names: [stack] }) => html`
  <${ListPage} title="Variables and secrets" intro=${intro}>
    <${OperatorsOnly} what="Setting a value" />
    <section aria-labelledby="variables"><h2 id="variables">Variables</h2><${AllVariables} initial=${stack ?? ""} /></section>
    <section aria-labelledby="secrets"><h2 id="secrets">External secrets and configs</h2><${live.viewer.source ? ClusterWideOnly : Secrets} /></section>
  <//>`;

/** @param {{ stack: API.Stack }} props */
export const StackVariables = ({ stack }) => html`<section class="list-page" aria-label="Variables">
  <p class="muted">${intro}</p>
  <${Variables} stack=${stack.name} />
  <${OperatorsOnly} what="Setting a value" />
</section>`;

/** @param {{ initial: string }} props */
function AllVariables({ initial }) {
  const [stack, setStack] = useState(initial);
  const stacks = new Set([...sortedStacks().filter(({ preview }) => !preview).map(({ name }) => name), initial].filter(Boolean));
  return html`
    <${Select} label="Stack" value=${stack} options=${[["", "all"], ...stacks]} onChange=${setStack} />
    <${Variables} key=${stack} stack=${stack} />`;
}

/**
 * Variables lists the variables of a stack, or of all stacks if it is empty.
 * @param {{ stack: string }} props
 */
function Variables({ stack }) {
  const [draft, setDraft] = useState(emptyDraft);
  const [variables, problem] = useResource("v1/variables", { stack, public: true });
  const editable = Boolean(stack) && canOperate();
  /** @type {VariableColumns} */
  const columns = {
    Name: ({ name }) => html`<code>${name}</code>`,
    Stack: !stack && ((variable) => html`<a href=${linkTo("stacks", `${variable.stack}/variables`)}>${variable.stack}</a>`),
    Value: variableValue, State: variableState, Changed: ({ changed }) => age(changed), "Changed by": ({ by }) => by,
    Actions: editable && ((variable) => html`<${EditButtons} variable=${variable} draft=${draft} setDraft=${setDraft} />`),
  };
  /** @param {API.Variable} variable */
  const keyOf = (variable) => `${variable.stack} ${variable.name} ${variable.preview}`;
  return html`
    <${Table} rows=${variables} problem=${problem} keyOf=${keyOf} columns=${columns}
      empty=${html`No variables. To store a whole file, run <code>gitswarm var import ${stack || "STACK"} .env</code>.`} />
    ${editable && html`<${VariableEditor} stack=${stack} draft=${draft} setDraft=${setDraft} />`}
    ${!stack && canOperate() && html`<p class="muted tools">Choose a stack to change its variables.</p>`}`;
}

/**
 * Shows an exposed value, and says where a hidden one comes from.
 * @param {API.Variable} variable
 */
function variableValue({ public: value, exposed, generated }) {
  if (value !== undefined) return html`<code>${value}</code> <span class="muted">exposed</span>`;
  return html`<span class="muted">${generated ? "generated" : exposed ? "may be exposed" : "hidden"}</span>`;
}

/** @param {API.Variable} variable */
function variableState({ preview, unused, outdated, deployed }) {
  if (preview) return "for previews";
  if (unused) return html`<span class="muted">no service uses it</span>`;
  if (deployed) return html`<span class="good">deployed</span>`;
  return html`<${StatusBadge} word="not deployed" />${outdated && " (an older value runs)"}`;
}

/** @type {Record<string, (row: API.Secret) => unknown>} */
const secretColumns = {
  Name: ({ name }) => html`<code>${name}</code>`, Kind: ({ kind }) => kind, Changed: ({ changed }) => age(changed), "Changed by": ({ by }) => by,
};

function Secrets() {
  const [secrets, problem] = useResource("v1/secrets");
  /** @param {API.Secret} secret */
  const keyOf = (secret) => `${secret.kind} ${secret.name}`;
  return html`
    <${Table} rows=${secrets} problem=${problem} keyOf=${keyOf} columns=${secretColumns}
      empty=${html`No secrets or configs are stored in the cluster. Stacks refer to them with <code>external: true</code>.`} />
    ${canOperate() && html`<${SecretForm} />`}`;
}

function SecretForm() {
  const [kind, setKind] = useState(/** @type {API.SecretRequest["kind"]} */ ("secret"));
  const [result, setResult] = useState(/** @type {{ text?: string, problem?: unknown }} */ ({}));
  /** @param {SubmitEvent & { target: HTMLFormElement }} event */
  const onSubmit = async (event) => {
    event.preventDefault();
    const { key, content } = event.target;
    setResult({ text: "Saving…" });
    try {
      setResult(await mutate("POST", "v1/secrets", { name: key.value.trim(), kind, content: base64(content.value) }));
      key.value = content.value = "";
      refresh();
    } catch (problem) {
      setResult({ problem });
    }
  };
  return html`
    <form class="line tools" aria-label="Set a ${kind}" autocomplete="off" onSubmit=${onSubmit}>
      <label>Name <input name="key" required maxlength="255" spellcheck=${false} autocapitalize="off" /></label>
      <label>Value <${ValueField} name="content" /></label>
      <${Select} label="Kind" value=${kind} options=${["secret", "config"]} onChange=${setKind} />
      <button class="main">Set ${kind}</button>
    </form>
    <p role="status" class="muted">${result.text}</p>
    ${result.problem && html`<${ErrorMessage} problem=${result.problem} />`}`;
}
