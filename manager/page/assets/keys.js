// @ts-nocheck
// A stack's keys in the key-value store, like `gitswarm kv ls` and `kv get`. A value is fetched only on
// request, because each read is an audit event.
import { html, ErrorMessage, useEffect, useRef, useState } from "./view.js";
import { useQuery } from "./answer.js";
import { bytes } from "./bytes.js";
import { canOperate, OperatorsOnly } from "./operation.js";
import { detail, Facts, Table, useResource } from "./list-page.js";

const maxKeys = 200;
const maxValueLength = 20000; // characters

const count = (n) => n.toLocaleString("en");

// Applications choose the text, so characters that are invisible or that reorder it are escaped.
const escape = (character) => `\\u{${character.codePointAt(0).toString(16)}}`;
const showKey = (key) => key.replace(/\p{C}/gu, escape);
const showValue = (text) => text.replace(/(?![\n\t])\p{C}/gu, escape);

export function Keys({ stack }) {
  const [prefix, setPrefix] = useState("");
  const [locked, setLocked] = useState(false);
  const [opened, setOpened] = useState(null);
  const path = `v1/stacks/${encodeURIComponent(stack.name)}/keys`;
  const [page, problem] = useResource(path, { prefix, locked, limit: maxKeys });
  return html`<div class="list-page keys">
    ${page && html`<${Usage} ...${page.usage} />`}
    <div class="line tools">
      <label>Prefix <input type="search" name="prefix" maxlength="2048" spellcheck=${false} autocapitalize="off" value=${prefix}
        onInput=${(event) => setPrefix(event.target.value)} /></label>
      <label><input type="checkbox" name="locked" checked=${locked} onChange=${(event) => setLocked(event.target.checked)} /> Only locked keys</label>
      <span class="muted" role="status">${page?.total > maxKeys && `Showing the first ${maxKeys} of ${count(page.total)} keys.`}</span>
    </div>
    <${OperatorsOnly} what="Reading a value" />
    <${Table} rows=${page?.keys} problem=${problem} keyOf=${({ key }) => key}
      empty=${prefix || locked ? "No keys match." : html`No keys. To write one, run <code>gitswarm kv set ${stack.name} KEY VALUE</code>.`}
      columns=${{
        Key: ({ key }) => html`<code>${showKey(key)}</code>`,
        Size: ({ size }) => bytes(size),
        "Modify index": ({ modifyIndex }) => String(modifyIndex),
        "Locked by": ({ lock }) => lock && html`${lock.task} on ${lock.node}${detail(`session ${lock.id}`)}`,
        Value: canOperate() && (({ key }) => html`<button aria-label="Show the value of ${showKey(key)}" onClick=${() => setOpened(key)}>Show</button>`),
      }} />
    ${opened && html`<${Value} path=${path} name=${opened} onClose=${() => setOpened(null)} />`}
  </div>`;
}

const Usage = ({ keys, size, locks, sessions, watches, rejected, limits }) => html`<${Facts} of=${{
  Keys: count(keys),
  Locks: count(locks),
  Size: meter("Size", size, limits.totalSize, bytes),
  Sessions: meter("Sessions", sessions, limits.sessions, count),
  Watches: meter("Watches", watches, limits.watches, count),
  "Write limit": `${count(limits.writeRate)} per second`,
  "Rejected requests": rejected > 0 ? count(rejected) : null,
}} />`;

function meter(name, used, limit, format) {
  const share = used / limit;
  return html`${format(used)} of ${format(limit)}
    <progress class="bar ${share >= 0.9 ? "bad" : share >= 0.8 ? "wait" : ""}" value=${share} aria-label=${name}></progress>`;
}

// decode returns the text of a base64 value, or null if it is not UTF-8.
function decode(value) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(Uint8Array.from(atob(value), (byte) => byte.charCodeAt(0)));
  } catch {
    return null;
  }
}

function Value({ path, name, onClose }) {
  const dialog = useRef();
  const [entry, problem] = useQuery(`${path}/value`, { key: name });
  useEffect(() => dialog.current.showModal(), []);
  const text = entry && decode(entry.value);
  const note = (!entry && "Loading…") || (text === null && "The value is binary.") || (!text && "The value is empty.")
    || (text.length > maxValueLength && `Showing the first ${count(maxValueLength)} characters.`);
  return html`<dialog ref=${dialog} onClose=${onClose} aria-labelledby="key-name">
    <h2 id="key-name"><code>${showKey(name)}</code></h2>
    ${text && html`<pre class="lines" tabindex="0" role="region" aria-label="Value">${showValue(text.slice(0, maxValueLength))}</pre>`}
    ${problem ? html`<${ErrorMessage} problem=${problem} />` : note && html`<p class="muted" role="status">
      ${note} ${entry?.size > 0 && html`To get all ${bytes(entry.size)}, use <code>gitswarm kv get</code>.`}
    </p>`}
    <form method="dialog"><button autofocus>Close</button></form>
  </dialog>`;
}
