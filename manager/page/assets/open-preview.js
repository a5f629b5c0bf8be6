// @ts-nocheck
// Single sign-on for previews: a preview's reverse proxy sends visitors here, and they return with a ticket.
import { html, ErrorMessage, useEffect, useState } from "./view.js";
import { mutate, withQuery } from "./ask.js";
import { Login, returnToKey } from "./login.js";

/** The cluster checks that the URL belongs to the preview, so this is no open redirect. */
export function OpenPreview() {
  const [problem, setProblem] = useState(null);
  const query = new URLSearchParams(location.hash.slice(location.hash.indexOf("?")));
  const name = query.get("name") ?? "";
  useEffect(() => {
    const path = withQuery(`v1/previews/${encodeURIComponent(name)}/open`, { source: query.get("source") ?? "" });
    mutate("POST", path, { url: query.get("url") ?? "" }).then(({ url }) => location.replace(url), setProblem);
  }, [location.hash]);
  return html`
    <h1 tabindex="-1">Preview ${name}</h1>
    ${problem ? html`<${ErrorMessage} problem=${problem} />` : html`<p class="muted">Opening…</p>`}`;
}

/**
 * A reviewer has asked for a preview, not for the login page, so go on to the provider unless that has just failed.
 * @param {{provider?: string, problem?: object}} options
 */
function skipToProvider({ provider, problem }) {
  if (!provider || problem) return;
  sessionStorage.setItem(returnToKey, location.hash);
  location.assign("login/provider");
}

OpenPreview.Login = () => html`<${Login} onOptions=${skipToProvider} />`;
