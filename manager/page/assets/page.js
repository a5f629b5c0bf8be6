// Starts the page: what the address names is drawn, and drawn anew when the cluster changes.
import { render } from "preact";
import { html, useEffect, useLayoutEffect, useRef, useState, useTick } from "./view.js";
import { live, connect, onChange } from "./live.js";
import { span } from "./time.js";
import * as overview from "./overview.js";
import { goWhereWanted, Login, Logout } from "./login.js";

// Each place has the name that its link shows, or none. Its module comes when somebody goes there.
const places = [
  { path: /^$/, link: "Overview", module: overview, draw: "Overview", title: () => "Overview" },
  { path: /^stacks\/([^/]+)(?:\/(\w+))?(?:\/(\w+))?$/, load: () => import("./stack.js"), draw: "Stack", title: (name) => name },
  { path: /^plan$/, at: "plan", link: "Plan", load: () => import("./plan.js"), draw: "Plan", title: () => "Plan" },
  { path: /^previews$/, at: "previews", link: "Previews", load: () => import("./previews.js"), draw: "Previews", title: () => "Previews" },
  { path: /^routes$/, at: "routes", link: "Host names", load: () => import("./routes.js"), draw: "Routes", title: () => "Host names" },
  { path: /^machines\/([^/]+)$/, load: () => import("./machine.js"), draw: "Machine", title: (name) => name },
];

// here is the path of the address. One that can't be decoded is the overview's.
function here() {
  try {
    return decodeURI(location.hash.replace(/^#\/?/, ""));
  } catch {
    return "";
  }
}

function usePlace() {
  const [path, setPath] = useState(here);
  useEffect(() => {
    const moved = () => setPath(here());
    addEventListener("hashchange", moved);
    return () => removeEventListener("hashchange", moved);
  }, []);
  const place = places.find((each) => each.path.test(path)) ?? places[0];
  const [, draw] = useState(0);
  useEffect(() => {
    if (place.module) return;
    const cutOff = () => ({ [place.draw]: CutOff });
    place.load().catch(cutOff).then((module) => { place.module = module; draw((n) => n + 1); });
  }, [place]);
  return { ...place, path, names: place.path.exec(path)?.slice(1) ?? [] };
}

// CutOff stands for a place whose module did not come: browsers do not ask for it again.
const CutOff = () => html`
  <h1 tabindex="-1">This part of the page did not come</h1>
  <p class="tools"><button class="main" onClick=${() => location.reload()}>Load the page again</button></p>`;

function useLive() {
  const [, draw] = useState(0);
  useLayoutEffect(() => onChange(() => draw((n) => n + 1)), []); // before the first answer can come
}

// Connection says whether the page is current. It speaks up only when that changes.
function Connection() {
  useTick();
  const since = live.lost && Date.now() - live.lost;
  const stale = since > 2000;
  return html`<p class="connection ${stale ? "stale" : ""}" role="status">
    ${stale ? "Stale: the cluster does not answer" : "Live"}
    ${stale && html`<span aria-hidden="true"> since ${span(since)}</span>`}
  </p>`;
}

// Waiting is there before the first answer. A cluster of an older build never gives one.
const Waiting = () => (live.lost
  ? html`<p>The cluster does not answer yet. If <code>gitswarm status</code> works, its build has no page: <code>gitswarm upgrade</code> brings it.</p>`
  : html`<p class="muted">Asking the cluster…</p>`);

function Page() {
  useLive();
  const place = usePlace();
  const main = useRef();
  const first = useRef(true);
  useEffect(() => {
    document.title = `${place.title(...place.names)} · gitswarm`;
    if (!place.module) return;
    if (!first.current) main.current?.querySelector("h1")?.focus({ preventScroll: true });
    if (!first.current) scrollTo(0, 0);
    first.current = false;
  }, [place.path.split("/").slice(0, 2).join("/"), place.module]);

  if (live.login) return html`<${Login} />`;
  return html`
    <a class="skip" href="#main" onClick=${(event) => { event.preventDefault(); main.current.focus(); }}>Skip to the content</a>
    <header class="top">
      <a class="name" href="#/">gitswarm</a>
      <nav aria-label="Pages">
        ${places.filter((each) => each.link).map((each) => html`
          <a href="#/${each.at ?? ""}" aria-current=${each.draw === place.draw ? "page" : null}>${each.link}</a>`)}
      </nav>
      <${Connection} />
      <${Logout} />
    </header>
    <main id="main" ref=${main} tabindex="-1">
      ${live.cluster && place.module ? html`<${place.module[place.draw]} key=${place.names[0]} names=${place.names} />` : html`<${Waiting} />`}
    </main>`;
}

goWhereWanted();
connect();
render(html`<${Page} />`, document.body);
