// The dialog that confirms an action. It is rendered outside the page, so live updates can neither change what it
// shows and sends, nor close it.
import { render } from "preact";
import { html, ErrorMessage, useEffect, useLayoutEffect, useRef, useState } from "./view.js";

/**
 * @typedef {object} Line
 * @property {string} text
 * @property {API.Statement["kind"]} [kind] The user has to accept a loss.
 * @property {string[] | null} [items]
 */
/**
 * @typedef {object} Proposal A description, and the request that does exactly that.
 * @property {Line[]} lines
 * @property {string} [command]
 * @property {() => Promise<Result>} [send] Absent if there is only something to read.
 */
/**
 * @typedef {object} Question
 * @property {string} title
 * @property {string} name The label of the button that confirms.
 * @property {boolean} [danger]
 * @property {() => Promise<Proposal> | Proposal} propose
 */
/** @typedef {{ text: string, next?: Question }} Result With next, the dialog stays open and shows that. */

/**
 * openDialog resolves to the last result's text, or to "" if nothing was sent. The dialog shows a failure, so the
 * promise is rejected only if the user has closed it during the request.
 * @param {Question} question
 * @returns {Promise<string>}
 */
export const openDialog = (question) => new Promise((resolve) => {
  const root = document.body.appendChild(document.createElement("div"));
  /** @param {Promise<string> | string} result */
  const onClose = (result) => { render(null, root); root.remove(); resolve(result); };
  render(html`<${Dialog} first=${question} onClose=${onClose} />`, root);
});

/** @param {{ first: Question, onClose: (result: Promise<string> | string) => void }} props */
function Dialog({ first, onClose }) {
  const dialog = useRef(/** @type {HTMLDialogElement | null} */ (null));
  const request = useRef(/** @type {Promise<Result> | undefined} */ (undefined));
  const [question, setQuestion] = useState(first);
  const close = () => dialog.current?.close();
  useLayoutEffect(() => {
    dialog.current?.showModal();
    addEventListener("hashchange", close);
    return () => removeEventListener("hashchange", close);
  }, []);
  /** @param {() => Promise<Result>} perform */
  const send = async (perform) => {
    request.current = perform();
    const { next } = await request.current.catch((problem) => { request.current = undefined; throw problem; });
    if (next) setQuestion(next);
    else close();
  };
  return html`<dialog class="confirm" ref=${dialog} onClose=${() => onClose(request.current?.then(({ text }) => text) ?? "")} aria-labelledby="question">
    <${Content} key=${question.title} question=${question} send=${send} />
  </dialog>`;
}

/** @param {{ question: Question, send: (perform: () => Promise<Result>) => Promise<void> }} props */
function Content({ question: { title, name, danger, propose }, send }) {
  const cancel = useRef(/** @type {HTMLButtonElement | null} */ (null));
  const [proposal, setProposal] = useState(/** @type {Proposal | undefined} */ (undefined));
  const [problem, setProblem] = useState(/** @type {unknown} */ (undefined));
  const [accepted, setAccepted] = useState(false);
  const [sent, setSent] = useState(false);
  useEffect(() => {
    cancel.current?.focus();
    Promise.try(propose).then(setProposal, setProblem);
  }, []);
  /** @param {MouseEvent} event */
  const confirm = ({ detail: clicks }) => {
    if (!proposal?.send || clicks > 1) return; // a double click must not answer the next question too
    setSent(true);
    send(proposal.send).catch(setProblem);
  };
  /** @param {{ target: HTMLInputElement }} event */
  const accept = ({ target }) => setAccepted(target.checked);
  const lossy = proposal?.lines.some(({ kind }) => kind === "loss"), ready = proposal && !sent && (accepted || !lossy);
  const informs = proposal && !proposal.send;
  return html`
    <h2 id="question">${title}</h2>
    <div aria-live="polite">
      ${proposal?.lines.map(({ text, kind, items }) => html`<p class=${kind}>${withCode(text)}</p>
        ${items && html`<ul>${items.map((item) => html`<li>${withCode(item)}</li>`)}</ul>`}`)}
      ${proposal?.command && html`<p><code>${proposal.command}</code></p>`}
      ${!problem && (sent || !proposal) && html`<p class="muted">${sent ? "Working…" : "Checking…"}</p>`}
    </div>
    ${lossy && html`<label class="accept"><input type="checkbox" onChange=${accept} />I accept this data loss</label>`}
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    <form method="dialog">
      <button ref=${cancel}>${sent || informs ? "Close" : "Cancel"}</button>
      ${!informs && html`<button type="button" class=${lossy || danger ? "main danger" : "main"} disabled=${!ready} onClick=${confirm}>${name}</button>`}
    </form>`;
}

/**
 * withCode formats the commands that the cluster has put between backticks.
 * @param {string} text
 */
const withCode = (text) => text.split(/`([^`]+)`/).map((part, i) => (i % 2 ? html`<code>${part}</code>` : part));
