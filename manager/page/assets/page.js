// @ts-nocheck
// The app shell and hash router. It re-renders whenever the cluster state changes.
import { render } from "preact";
import { html, Icon, useEffect, useLayoutEffect, useRef, useState, useTick } from "./view.js";
import { live, connect, onChange } from "./live.js";
import { formatDuration } from "./time.js";
import { Overview } from "./overview.js";
import { restoreRoute, Login, Logout } from "./login.js";
import { hasRole } from "./roles.js";
import { useComponent } from "./lazy.js";
import { pages } from "./pages.js";

pages[0].loaded = Overview; // part of the first load

// currentPath returns the path in the URL fragment. A malformed path maps to the overview.
function currentPath() {
  try {
    return decodeURI(location.hash.replace(/^#\/?/, ""));
  } catch {
    return "";
  }
}

function useRoute() {
  const [path, setPath] = useState(currentPath);
  useEffect(() => {
    const onHashChange = () => setPath(currentPath());
    addEventListener("hashchange", onHashChange);
    return () => removeEventListener("hashchange", onHashChange);
  }, []);
  const page = pages.find((item) => item.path.test(path)) ?? pages[0];
  return { page, path, component: useComponent(page), names: page.path.exec(path)?.slice(1) ?? [] };
}

function useLive() {
  const [, rerender] = useState(0);
  useLayoutEffect(() => onChange(() => rerender((n) => n + 1)), []); // subscribe before the first event can arrive
}

// Connection shows whether the data is live. Screen readers announce only changes of state.
function Connection() {
  useTick();
  const since = live.disconnectedAt && Date.now() - live.disconnectedAt;
  const stale = since > 2000;
  return html`<p class="connection ${stale ? "stale" : ""}" role="status">
    ${stale ? "Stale: cluster unreachable" : "Live"}
    ${stale && html`<span aria-hidden="true"> for ${formatDuration(since)}</span>`}
  </p>`;
}

// Waiting is shown until the first snapshot arrives. Older clusters never send one.
const Waiting = () => (live.disconnectedAt
  ? html`<p>No response from the cluster yet. If <code>gitswarm status</code> works, the cluster's version has no web UI. Run <code>gitswarm cluster upgrade</code> to get it.</p>`
  : html`<p class="muted">Loading…</p>`);

function Navigation({ current }) {
  const links = pages.filter((page) => page.link && (!page.role || hasRole(live.viewer, page.role, true)));
  const [open, setOpen] = useState(false); // on narrow screens only
  return html`<button class="menu" aria-expanded=${open} onClick=${() => setOpen(!open)}>Menu</button>
  <nav aria-label="Pages" onClick=${() => setOpen(false)}>
    ${[...new Set(links.map((page) => page.group))].map((group) => html`<p>${group}</p>
      ${links.filter((page) => page.group === group).map((page) => html`
        <a href="#/${page.at}" aria-current=${page.link === current ? "page" : null}><${Icon} name=${page.at || "stacks"} />${page.link}</a>`)}`)}
  </nav>`;
}

function Page() {
  useLive();
  const route = useRoute();
  const main = useRef();
  const first = useRef(true);
  useEffect(() => {
    document.title = `${route.names[0] ?? route.page.link ?? route.page.parent} · gitswarm`;
    if (!route.component) return;
    if (!first.current) main.current?.querySelector("h1")?.focus({ preventScroll: true });
    if (!first.current) scrollTo(0, 0);
    first.current = false;
  }, [route.path.split("/").slice(0, 2).join("/"), route.component]);

  if (live.needsLogin) return html`<${route.component?.Login ?? Login} />`;
  return html`
    <a class="skip" href="#main" onClick=${(event) => { event.preventDefault(); main.current.focus(); }}>Skip to content</a>
    <header class="top">
      <a class="name" href="#/">gitswarm</a>
      <${Navigation} current=${route.page.link ?? route.page.parent} />
      <${Connection} />
      <${Logout} />
    </header>
    <main id="main" ref=${main} tabindex="-1">
      ${live.cluster && route.component ? html`<${route.component} key=${route.names[0]} names=${route.names} />` : html`<${Waiting} />`}
    </main>`;
}

restoreRoute();
connect();
render(html`<${Page} />`, document.body);
