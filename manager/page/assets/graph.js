// @ts-nocheck
// A stack's resource graph, from left to right: routes and ports, services, their dependencies, volumes.
import { html, Icon, StatusBadge, toneOf, useState } from "./view.js";

const minColumns = 3;
const inset = 0.07; // the space on each side of a card, as a share of a column; see .graph li
const icons = { route: "routes", port: "routes", service: "images", volume: "volumes" };

// layout assigns each resource a column to the right of everything that uses it, and a row next to its
// first user. Unconnected services fill the rows below. It returns the cells in reading order.
function layout(resources) {
  const cells = new Map(resources.map((resource) => [resource.id, { ...resource, users: [] }]));
  for (const cell of cells.values()) {
    cell.targets = (cell.uses ?? []).map((id) => cells.get(id));
    cell.targets.forEach((target) => target.users.push(cell));
  }
  const exposed = resources.some(({ kind }) => kind === "route" || kind === "port");
  const columnOf = (cell) => {
    if (cell.column === undefined) {
      cell.column = exposed && cell.kind === "service" ? 1 : 0; // set first, so that a cycle would end
      cell.column = Math.max(cell.column, ...cell.users.map((user) => columnOf(user) + 1));
    }
    return cell.column;
  };
  const columns = [];
  const unconnected = [];
  for (const cell of cells.values()) (cell.users.length || cell.targets.length ? columns[columnOf(cell)] ??= [] : unconnected).push(cell);
  const wantedRow = (cell) => Math.min(cells.size, ...cell.users.map((user) => user.row));
  const connected = columns.flatMap((column) => {
    let row = -1;
    for (const cell of column.sort((a, b) => wantedRow(a) - wantedRow(b))) {
      cell.row = row = Math.max(row + 1, cell.users.length ? wantedRow(cell) : 0);
    }
    return column;
  });
  const width = Math.max(minColumns, columns.length), top = Math.max(0, ...connected.map((cell) => cell.row + 1));
  return [...connected, ...unconnected.map((cell, i) => ({ ...cell, column: i % width, row: top + Math.floor(i / width) }))];
}

// edgePath connects two cells, in grid units. If cards are in the way, it runs between the rows.
function edgePath(from, to, cells) {
  const start = from.row + 0.5, end = to.row + 0.5;
  const blocked = cells.some((cell) => cell.row === from.row && cell.column > from.column && cell.column < to.column);
  const lane = blocked ? from.row + (to.row < from.row ? 0.02 : 0.98) : start;
  const bend = (x, y1, y2) => `H${x - inset}C${x} ${y1} ${x} ${y2} ${x + inset} ${y2}`;
  return `M${from.column + 0.5} ${start}${blocked ? bend(from.column + 1, start, lane) : ""}${bend(to.column, lane, end)}H${to.column + 0.5}`;
}

export function Graph({ stack, resources }) {
  const [active, setActive] = useState(null);
  const cells = layout(resources);
  const columns = Math.max(minColumns, ...cells.map((cell) => cell.column + 1)), rows = Math.max(...cells.map((cell) => cell.row + 1));
  return html`<section class="graph" aria-label="Resource graph"><div style=${{ "--columns": columns }}>
    <svg viewBox="0 0 ${columns} ${rows}" preserveAspectRatio="none" aria-hidden="true">
      ${cells.flatMap((from) => from.targets.map((to) => html`
        <path d=${edgePath(from, to, cells)} class="${toneOf(to.runtime) === "bad" ? "bad" : ""} ${[from.id, to.id].includes(active) ? "active" : ""}" />`))}
    </svg>
    <ul>${cells.map((cell) => html`<${Card} key=${cell.id} stack=${stack} cell=${cell} setActive=${setActive} />`)}</ul>
  </div></section>`;
}

// breakable lets a long domain or image name wrap between its parts.
const breakable = (text) => text.split(/(?<=[.:/])/).map((part) => html`${part}<wbr />`);

function Card({ stack, cell, setActive }) {
  const { kind, name } = cell;
  const service = kind === "service" && stack.services.find((item) => item.id === `${stack.name}/${name}`);
  const job = service?.starts;
  const word = job?.failed ? "failed" : cell.runtime;
  const detail = job?.schedule ?? (service ? cell.detail?.split("/").at(-1) : cell.detail);
  const path = job ? `cron/${service.id}` : service ? `stacks/${stack.name}/usage/${name}` : kind === "volume" && `volumes/${name}`;
  const site = /^https?:\/\//.test(cell.url) && html`<a href=${cell.url} rel="noreferrer" target="_blank">${breakable(name)}</a>`;
  return html`<li class=${toneOf(word)} data-resource=${cell.id} style=${{ gridArea: `${cell.row + 1} / ${cell.column + 1}` }}
    onMouseEnter=${() => setActive(cell.id)} onMouseLeave=${() => setActive(null)}>
    <${Icon} name=${job ? "cron" : icons[kind]} />
    <strong>${site || (path ? html`<a href="#/${encodeURI(path)}">${breakable(name)}</a>` : breakable(name))}</strong>
    ${detail && html`<span class="muted" title=${cell.detail}>${breakable(detail)}</span>`}
    <span><${StatusBadge} word=${word} /> <span class="muted">${job ? "cron job" : kind}${service && !job && ` ${service.replicas.well}/${service.replicas.of}`}</span></span>
    ${cell.targets.length > 0 && html`<span class="uses muted">uses ${cell.targets.map((target) => target.name).join(", ")}</span>`}
  </li>`;
}
