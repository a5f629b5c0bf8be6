// Collects edits of a stack's variables and sends them in one request, which causes one change and one rollout.
import { html, ErrorMessage, useEffect, useRef, useState } from "./view.js";
import { mutate } from "./ask.js";
import { refresh, Select } from "./list-page.js";

/**
 * @typedef {{ id: number, kind: "add" | "change" | "remove", name: string, value: string }} Edit
 * @typedef {{ preview: boolean, edits: Edit[] }} Draft A request is either for the stack or for its previews.
 * @typedef {{ draft: Draft, setDraft: (draft: Draft) => void }} DraftProps
 */

let lastId = 0;

/** @type {(kind: Edit["kind"], name?: string) => Edit} */
const newEdit = (kind, name = "") => ({ id: ++lastId, kind, name, value: "" });

/** @returns {Draft} */
export const emptyDraft = () => ({ preview: false, edits: [] });

/** @param {Draft} draft */
const filledEdits = (draft) => draft.edits.map((edit) => ({ ...edit, name: edit.name.trim() })).filter(({ name, value }) => name || value);

/**
 * EditButtons adds an edit of a listed variable to the draft. A generated value cannot be removed while its
 * stack declares it.
 * @param {DraftProps & { variable: API.Variable }} props
 */
export function EditButtons({ variable: { name, preview, generated, unused }, draft, setDraft }) {
  const filled = filledEdits(draft);
  const disabled = preview === draft.preview ? filled.some((edit) => edit.name === name) : filled.length > 0;
  /** @param {Edit["kind"]} kind @param {string} label */
  const button = (kind, label) => html`<button aria-label="${label} ${name}${preview ? " for previews" : ""}" disabled=${disabled}
    onClick=${() => setDraft({ preview, edits: [...draft.edits, newEdit(kind, name)] })}>${label}</button>`;
  return html`${button("change", "Change")} ${(!generated || unused) && button("remove", "Remove")}`;
}

/** @param {DraftProps & { stack: string }} props */
export function VariableEditor({ stack, draft, setDraft }) {
  const [result, setResult] = useState(/** @type {{ text?: string, warnings?: string[] | null, problem?: unknown, busy?: boolean }} */ ({}));
  const edits = filledEdits(draft);
  /** @param {Edit[]} next */
  const setEdits = (next) => { setDraft({ ...draft, edits: next }); setResult({}); };
  /** @param {string} scope */
  const setScope = (scope) => setDraft({ ...draft, preview: scope === "previews" });
  /** @param {SubmitEvent} event */
  const onSubmit = async (event) => {
    event.preventDefault();
    if (!edits.length) return; // Enter submits although the button is disabled
    setResult({ text: "Saving…", busy: true });
    try {
      setResult(await mutate("POST", `v1/stacks/${encodeURIComponent(stack)}/variables`, requestOf(draft)));
      setDraft(emptyDraft());
      refresh();
    } catch (problem) {
      setResult({ problem });
    }
  };
  const add = html`<button type="button" onClick=${() => setEdits([...draft.edits, newEdit("add")])}>Add variable</button>`;
  return html`<form class="editor ${draft.edits.length ? "card" : ""}" aria-label="Changes of variables" autocomplete="off" onSubmit=${onSubmit}>
    ${draft.edits.length > 0 && html`<fieldset disabled=${result.busy}>
      <legend>Pending changes</legend>
      <ul>${draft.edits.map((edit) => html`<${Row} key=${edit.id} edit=${edit} edits=${draft.edits} setEdits=${setEdits} />`)}</ul>
    </fieldset>`}
    <div class="line">
      ${!result.busy && add}
      ${draft.edits.length > 0 && html`
        <${Select} label="For" value=${draft.preview ? "previews" : "stack"} options=${[["stack", stack], ["previews", "its previews"]]}
          disabled=${edits.some(({ kind }) => kind !== "add")} onChange=${setScope} />
        <button class="main" disabled=${!edits.length || result.busy}>Apply ${edits.length} ${edits.length === 1 ? "change" : "changes"}</button>
        <span class="muted">${draft.preview ? "Previews get the new values." : `${stack} rolls out once.`}</span>`}
    </div>
    <p role="status" class="muted">${result.text}</p>
    ${result.warnings?.map((text) => html`<p class="wait">${text}</p>`)}
    ${result.problem && html`<${ErrorMessage} problem=${result.problem} />`}
  </form>`;
}

/**
 * @param {Draft} draft
 * @returns {API.VariablesRequest}
 */
function requestOf(draft) {
  const edits = filledEdits(draft), names = edits.map(({ name }) => name);
  const repeated = names.find((name, i) => names.indexOf(name) < i);
  if (repeated) throw new Error(`${repeated} is listed twice. Discard one of its changes.`);
  return {
    set: Object.fromEntries(edits.filter(({ kind }) => kind !== "remove").map(({ name, value }) => [name, value])),
    remove: edits.filter(({ kind }) => kind === "remove").map(({ name }) => name),
    preview: draft.preview,
  };
}

/** @param {KeyboardEvent & { target: HTMLTextAreaElement }} event */
function submitOnEnter(event) {
  if (event.key !== "Enter" || event.shiftKey || event.isComposing) return;
  event.preventDefault();
  event.target.form?.requestSubmit();
}

/**
 * ValueField is a text area, because a password field would drop the line breaks of a pasted key. Enter submits its
 * form, since a stray line break in a hidden value is never seen again. Spell checking is off, because browsers may
 * send the text to a service.
 * @param {Record<string, unknown>} attributes
 */
export const ValueField = (attributes) => html`<textarea rows="1" spellcheck=${false} autocapitalize="off" enterkeyhint="done"
  title="Enter saves. Shift+Enter adds a line." onKeyDown=${submitOnEnter} ...${attributes}></textarea>`;

/**
 * A change requires a value: the old one is not shown, so an untouched field would erase it unnoticed.
 * @param {{ edit: Edit, edits: Edit[], setEdits: (edits: Edit[]) => void }} props
 */
function Row({ edit, edits, setEdits }) {
  const { kind, name, value } = edit, subject = name || "the new variable";
  const row = useRef(/** @type {HTMLElement | null} */ (null));
  useEffect(() => /** @type {HTMLElement | null | undefined} */ (row.current?.querySelector("input, textarea, button"))?.focus(), []);
  /** @param {"name" | "value"} field @returns {(event: { target: HTMLInputElement }) => void} */
  const update = (field) => ({ target }) => setEdits(edits.with(edits.indexOf(edit), { ...edit, [field]: target.value }));
  return html`<li class="line" ref=${row}>
    ${kind === "add" ? html`<input aria-label="Name" placeholder="Name" required=${Boolean(value)} maxlength="255"
      spellcheck=${false} autocapitalize="off" value=${name} onInput=${update("name")} />` : html`<code>${name}</code>`}
    ${kind === "remove" ? html`<span class="bad">will be removed</span>` : html`<${ValueField} aria-label="Value of ${subject}"
      placeholder=${kind === "add" ? "Value" : "New value"} required=${kind === "change"} value=${value} onInput=${update("value")} />`}
    <button type="button" class="plain" aria-label="Discard the change of ${subject}" onClick=${() => setEdits(edits.filter((item) => item !== edit))}>Discard</button>
  </li>`;
}
