// @ts-nocheck
// Loads the components that pages.js registers.
import { html, useEffect, useState } from "./view.js";

const styles = new Map();

// loadStyle adds a stylesheet once, and resolves when it applies.
export function loadStyle(href) {
  if (!styles.has(href)) {
    styles.set(href, new Promise((onload, onerror) => {
      document.head.append(Object.assign(document.createElement("link"), { rel: "stylesheet", href, onload, onerror }));
    }));
  }
  return styles.get(href);
}

// useComponent returns an entry's component, or undefined while it loads.
export function useComponent(entry) {
  const [, rerender] = useState(0);
  useEffect(() => {
    if (entry.loaded) return;
    Promise.all([entry.load(), loadStyle("details.css"), entry.style && loadStyle(entry.style)])
      .then(([module]) => module[entry.component], () => LoadError)
      .then((component) => { entry.loaded = component; rerender((n) => n + 1); });
  }, [entry]);
  return entry.loaded;
}

// Browsers do not retry a failed import.
const LoadError = () => html`
  <h1 tabindex="-1">Failed to load this page</h1>
  <p class="tools"><button class="main" onClick=${() => location.reload()}>Reload</button></p>`;
