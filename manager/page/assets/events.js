// What happened, as `gitswarm events` says it; new events come on top.
import { html, Missing, useEffect, useState } from "./view.js";
import { ago, clock, day, now } from "./time.js";
import { follow } from "./follow.js";

const mostKept = 200;
const keyOf = (event) => event.index + event.kind + event.text;
const when = (at) => (new Date(at).toDateString() === new Date(now()).toDateString() ? clock(at) : ago(at));

export function Events({ stack }) {
  const [events, setEvents] = useState([]);
  const [problem, setProblem] = useState(null);
  useEffect(() => {
    let last = 0;
    const query = () => ({ stack, follow: true, limit: 1000, since: Math.max(0, last - 1) }); // of the last index, some may not have come
    const take = (news) => {
      last = news.at(-1)?.index ?? last;
      setEvents((before) => {
        const known = new Set(before.map(keyOf));
        return [...news.filter((event) => !known.has(keyOf(event))).reverse(), ...before].slice(0, mostKept);
      });
    };
    return follow("v1/events", query, take, setProblem);
  }, [stack]);
  return html`<section aria-labelledby="events"><h2 id="events">Events</h2>
    ${problem && html`<${Missing} problem=${problem} />`}
    <ol class="events">${events.map((event) => html`<li key=${keyOf(event)}>
      <time class="muted" datetime=${event.at} title=${day(event.at)}>${when(event.at)}</time> <span class="kind muted">${event.kind}</span> <span>${event.text}</span>
    </li>`)}</ol>
    ${!events.length && !problem && html`<p class="muted">None is kept.</p>`}
  </section>`;
}
