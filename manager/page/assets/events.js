// @ts-nocheck
// The event list, like `gitswarm events`, newest first.
import { html, ErrorMessage, useEffect, useState } from "./view.js";
import { ago, formatTime, formatDateTime, now } from "./time.js";
import { follow } from "./follow.js";
import { byName, linkTo, ListPage, Select, Table } from "./list-page.js";

const maxEvents = 2000, pageSize = 200;
const keyOf = (event) => event.index + event.kind + event.text;
const when = (at) => (new Date(at).toDateString() === new Date(now()).toDateString() ? formatTime(at) : ago(at));

function useEvents(stack) {
  const [events, setEvents] = useState([]);
  const [problem, setProblem] = useState(null);
  useEffect(() => {
    let last = 0;
    const query = () => ({ stack, follow: true, limit: maxEvents, since: Math.max(0, last - 1) }); // the last index may have been received only in part
    const onBatch = (batch) => {
      last = batch.at(-1)?.index ?? last;
      setEvents((previous) => {
        const known = new Set(previous.map(keyOf));
        return [...batch.filter((event) => !known.has(keyOf(event))).reverse(), ...previous].slice(0, maxEvents);
      });
    };
    return follow("v1/events", query, onBatch, setProblem);
  }, [stack]);
  return [events, problem];
}

export function Events({ stack }) {
  const [events, problem] = useEvents(stack);
  return html`<section aria-labelledby="events"><h2 id="events">Events</h2>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    <ol class="events">${events.slice(0, pageSize).map((event) => html`<li key=${keyOf(event)}>
      <time class="muted" datetime=${event.at} title=${formatDateTime(event.at)}>${when(event.at)}</time> <span class="kind muted">${event.kind}</span> <span>${event.text}</span>
    </li>`)}</ol>
    ${!events.length && !problem && html`<p class="muted">No events.</p>`}
  </section>`;
}

const anyUser = "*";

const columns = {
  Time: ({ at }) => html`<time class="muted" datetime=${at} title=${formatDateTime(at)}>${when(at)}</time>`,
  User: (event) => event.by && html`<strong>${event.by}</strong>`,
  Kind: (event) => event.kind,
  Stack: ({ stack }) => stack && html`<a href=${linkTo("stacks", stack)}>${stack}</a>`,
  Event: (event) => event.text,
};

// EventsPage shows the events of the whole cluster, and who made each request.
export function EventsPage() {
  const [events, problem] = useEvents();
  const [filter, setFilter] = useState({ by: "", kind: "", stack: "", search: "" });
  const [limit, setLimit] = useState(pageSize);
  const matches = (event, field) => !filter[field] || filter[field] === event[field] || filter[field] === anyUser && event[field];
  const found = events.filter((event) => ["by", "kind", "stack"].every((field) => matches(event, field))
    && event.text.toLowerCase().includes(filter.search.toLowerCase()));
  const select = (label, field, ...extra) => html`<${Select} label=${label} value=${filter[field]} onChange=${(value) => setFilter({ ...filter, [field]: value })}
    options=${[["", "all"], ...extra, ...[...new Set(events.map((event) => event[field]).filter(Boolean))].sort(byName)]} />`;
  return html`<${ListPage} title="Events" intro="What happened in the cluster and who did what, newest first. This page shows the last 2,000 events.">
    <div class="line tools">
      ${select("User", "by", [anyUser, "any user"])}${select("Kind", "kind")}${select("Stack", "stack")}
      <input type="search" placeholder="Search events" aria-label="Search events" onInput=${(event) => setFilter({ ...filter, search: event.target.value })} />
    </div>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${(events.length > 0 || !problem) && html`<${Table} rows=${found.slice(0, limit)} keyOf=${keyOf} columns=${columns}
      empty=${events.length ? "No events match these filters." : "No events yet."} />`}
    ${found.length > limit && html`<button class="more" onClick=${() => setLimit(limit + pageSize)}>Show older events</button>`}
  <//>`;
}
