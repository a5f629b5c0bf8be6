// The periods to which a volume's continuous backup can be restored, and the changes that were deployed in them.
import { html, StatusBadge, useState } from "./view.js";
import { bytes } from "./bytes.js";
import { formatMoment } from "./time.js";
import { canOperate } from "./operation.js";
import { detail, Table, useResource } from "./list-page.js";
import { Restore } from "./restore.js";
import { Verify } from "./volume-operations.js";

/** @typedef {API.RecoveryWindow & { from: string, until: string }} Period */
/** @typedef {API.HistoryEntry & { change: string, touched: string }} Change */

const firstRows = 10, maxChanges = 200;
const endings = { gap: "followed by a gap", replaced: "the data or its target was replaced", disabled: "turned off" };

/** @param {Change} entry */
const describe = ({ change, summary, kind }) => `${change}: ${summary ?? kind}`;

/** @param {Period} period @param {string} at */
const covers = ({ from, until, ending }, at) => Date.parse(at) >= Date.parse(from)
  && (!ending || Date.parse(at) <= Date.parse(until)); // the bucket is ahead of an open window's record

/**
 * Bar is for the eye and the pointer. The tables below it say the same, and have the buttons.
 * @param {{ periods: Period[], changes: Change[] }} props
 */
function Bar({ periods, changes }) {
  const times = [...periods.flatMap(({ from, until }) => [from, until]), ...changes.map(({ touched }) => touched)].map(Date.parse);
  const start = Math.min(...times), end = Math.max(...times);
  const percent = (/** @type {string} */ at) => 100 * (Date.parse(at) - start) / (end - start || 1);
  return html`<div class="windows" aria-hidden="true">
    <div>
      ${periods.map(({ id, from, until, damage }) => html`<span key=${id} class=${damage ? "damaged" : ""} title=${id}
        style=${{ left: `${percent(from)}%`, width: `${percent(until) - percent(from)}%` }} />`)}
      ${changes.map((entry) => html`<a key=${entry.change} href="#/changes/${entry.change}" tabindex="-1"
        title="${formatMoment(entry.touched)}  ${describe(entry)}" style=${{ left: `${percent(entry.touched)}%` }} />`)}
    </div>
    <p class="muted"><span>${formatMoment(start)}</span><span>${formatMoment(end)}</span></p>
  </div>`;
}

/** @param {Period} period */
function stateOf({ ending, damage, problem, drill, warning }) {
  const failure = damage ?? drill?.problem ?? (ending ? undefined : problem);
  const notes = [failure, ending && endings[ending], ending && problem, warning, drill?.ended && !drill.problem && "passed a drill"];
  return html`<${StatusBadge} word=${failure ? "failed" : "ok"} />${detail(notes.filter(Boolean).join("; "))}`;
}

/** @param {{ volume: API.Volume, copies: API.VolumeCopy[] | undefined }} props */
export function RecoveryWindows({ volume, copies }) {
  const periods = /** @type {Period[]} */ (copies?.map((copy) => copy.window).filter((period) => period?.from) ?? []);
  return periods.length > 0 && html`<section aria-labelledby="windows"><h2 id="windows">Continuous backup</h2>
    <${Periods} volume=${volume} periods=${periods} />
  </section>`;
}

/** @param {{ volume: API.Volume, periods: Period[] }} props */
function Periods({ volume, periods }) {
  const [rows, setRows] = useState(firstRows);
  const [stack] = (volume.id.includes("/") ? volume.id : volume.services?.[0] ?? volume.id).split("/"); // it may be external
  const [history, problem] = useResource(`v1/stacks/${encodeURIComponent(stack)}/history`, { limit: maxChanges });
  const changes = /** @type {Change[] | undefined} */ (history?.filter(({ change, touched }) => change && touched
    && periods.some((period) => covers(period, touched))));
  /** @type {Record<string, false | ((period: Period) => unknown)>} */
  const periodColumns = {
    Window: ({ id }) => id, State: stateOf, From: ({ from }) => formatMoment(from), Until: ({ until }) => formatMoment(until),
    Size: ({ size }) => bytes(size), Actions: canOperate() && (({ id }) => html`<${Verify} volume=${volume} backup=${id} />`),
  };
  /** @type {Record<string, false | ((entry: Change) => unknown)>} */
  const changeColumns = {
    Change: (entry) => html`<a href="#/changes/${entry.change}">${describe(entry)}</a>${detail(entry.by && `by ${entry.by}`)}`,
    Outcome: ({ outcome }) => html`<${StatusBadge} word=${outcome} />`, Deployed: ({ touched }) => formatMoment(touched),
    Actions: canOperate() && (({ change }) => html`<${Restore} volume=${volume} before=${change} />`),
  };
  return html`
    <${Bar} periods=${periods} changes=${changes ?? []} />
    <${Table} rows=${periods} columns=${periodColumns} />
    <${Table} rows=${changes?.slice(0, rows)} problem=${problem} keyOf=${describe} columns=${changeColumns}
      empty="No change of ${stack} was deployed in this period." />
    ${changes && changes.length > rows && html`<button class="more" onClick=${() => setRows(maxChanges)}>Show earlier changes</button>`}
    <p class="muted tools">For any other moment, run <code>gitswarm volume restore ${volume.id} --at TIME</code>.</p>`;
}
