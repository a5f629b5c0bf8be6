// @ts-nocheck
// Building blocks of the pages that list a resource, such as volumes or cron jobs.
import { html, ErrorMessage, useEffect, useState, useTick } from "./view.js";
import { live } from "./live.js";
import { useQuery } from "./answer.js";
import { ago, formatDateTime } from "./time.js";

// linkTo returns the URL of an object's page. The name may contain slashes.
export const linkTo = (page, name) => `#/${page}/${encodeURI(name)}`;

export const byName = (a, b) => a.localeCompare(b, "en", { numeric: true });
export const sortedStacks = () => [...live.stacks.values()].sort((a, b) => byName(a.name, b.name));

const listeners = new Set();

// refresh makes every useResource fetch again.
export const refresh = () => listeners.forEach((listener) => listener());

/**
 * useResource is like useQuery, but also fetches every 3s and after each operation.
 * @type {typeof useQuery}
 */
export function useResource(path, query, changed) {
  const [count, setCount] = useState(0);
  useEffect(() => {
    const listener = () => setCount((n) => n + 1);
    listeners.add(listener);
    return () => listeners.delete(listener);
  }, []);
  return useQuery(path, query, `${Math.floor(useTick(3) / 3000)} ${count} ${changed}`);
}

// ListPage is the frame of a page. With clusterWide, users with limited access get an explanation.
export const ListPage = ({ title, intro, back, clusterWide, children }) => html`<div class="list-page">
  ${back && html`<p class="back"><a href="#/${back[0]}">${back[1]}</a></p>`}
  <h1 tabindex="-1">${title}</h1>
  ${intro && html`<p class="muted">${intro}</p>`}
  ${clusterWide && live.viewer.source ? html`<${ClusterWideOnly} />` : children}
</div>`;

export const Notice = ({ children }) => html`<p class="notice">${children}</p>`;

export const ClusterWideOnly = () => html`
  <${Notice}>Your access is limited to one source or environment. Ask an admin for cluster-wide access to see this.<//>`;

// Table shows rows, or the reason why there are none. Columns maps each heading to a function that
// renders a cell; the first column names the row.
export function Table({ rows, problem, empty, columns, keyOf = (row) => row.id }) {
  if (problem) return html`<${ErrorMessage} problem=${problem} />`;
  if (!rows) return html`<p class="notice" role="status">Loading…</p>`;
  if (!rows.length) return html`<${Notice}>${empty}<//>`;
  const shown = Object.entries(columns).filter(([, cell]) => cell);
  return html`<table class="rows">
    <thead><tr>${shown.map(([heading]) => html`<th>${heading}</th>`)}</tr></thead>
    <tbody>${rows.map((row) => html`<tr key=${keyOf(row)}>${shown.map(([heading, cell], i) => (i === 0
      ? html`<th scope="row">${cell(row)}</th>` : html`<td data-heading=${heading}><div>${cell(row) || "–"}</div></td>`))}</tr>`)}</tbody>
  </table>`;
}

// Facts lists the named values that are set.
export const Facts = ({ of }) => html`<dl class="facts">
  ${Object.entries(of).map(([name, value]) => value && html`<div key=${name}><dt>${name}</dt><dd>${value}</dd></div>`)}
</dl>`;

export const age = (at) => ago(at) && html`<time datetime=${at} title=${formatDateTime(at)}>${ago(at)}</time>`;
export const detail = (text) => text && html`<small>${text}</small>`;

// Select is a labeled drop-down. Each option is a value or a [value, label] pair.
export const Select = ({ label, value, options, onChange, disabled }) => html`<label>${label}${" "}
  <select name=${label.toLowerCase()} value=${value} disabled=${disabled} onChange=${(event) => onChange(event.target.value)}>
    ${options.map((option) => [option].flat()).map(([id, text = id]) => html`<option key=${id} value=${id}>${text}</option>`)}
  </select>
</label>`;

// ExternalLink links to a service's URL. Only http and https URLs become links.
export function ExternalLink({ url }) {
  const known = URL.canParse(url) && ["http:", "https:"].includes(new URL(url).protocol);
  return known ? html`<a href=${url} rel="noreferrer" target="_blank">${url}</a>` : html`<span>${url}</span>`;
}
