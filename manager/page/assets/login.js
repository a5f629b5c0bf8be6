// @ts-nocheck
// Login with a user token or through an OIDC provider.
import { html, ErrorMessage, useEffect, useState } from "./view.js";
import { mutate, getJSON } from "./ask.js";
import { connect, live } from "./live.js";

export const returnToKey = "gitswarm-place"; // sessionStorage key of the route to restore after an OIDC login

// useLoginOptions fetches the OIDC provider and the last login error. It refetches when the page is
// restored from the back/forward cache.
function useLoginOptions() {
  const [options, setOptions] = useState({});
  useEffect(() => {
    const load = () => getJSON("login").then(setOptions, () => {}); // on failure, offer token login only
    const onPageShow = (event) => event.persisted && load();
    load();
    addEventListener("pageshow", onPageShow);
    return () => removeEventListener("pageshow", onPageShow);
  }, []);
  return options;
}

export function Login({ onOptions }) {
  const options = useLoginOptions();
  onOptions?.(options);
  const [problem, setProblem] = useState(null);
  const [busy, setBusy] = useState(false);
  const submit = async (event) => {
    event.preventDefault();
    setBusy(true);
    try {
      await mutate("POST", "login", { token: new FormData(event.target).get("token").trim() });
      connect();
    } catch (error) {
      setProblem(error);
    }
    setBusy(false);
  };
  return html`<main class="login">
    <h1>gitswarm</h1>
    ${options.problem && html`<${ErrorMessage} problem=${options.problem} />`}
    ${options.provider && html`
      <a class="button" href="login/provider" onClick=${() => sessionStorage.setItem(returnToKey, location.hash)}>Log in with ${options.provider}</a>
      <p class="muted">or use a token:</p>`}
    <form onSubmit=${submit}>
      <input name="user" autocomplete="username" value="gitswarm" hidden readonly />
      <label for="token">Access token</label>
      <input id="token" name="token" type="password" autocomplete="current-password" placeholder="GSUSR-1-…" required autofocus
        aria-describedby="hint" aria-invalid=${problem ? "true" : null} />
      ${problem && html`<p class="missing" role="alert">${problem.message}</p>`}
      <button class=${options.provider ? "" : "main"} disabled=${busy}>${busy ? "Logging in…" : "Log in"}</button>
    </form>
    <p id="hint" class="muted">An admin can create a token with <code>gitswarm user add NAME --role viewer</code>.</p>
  </main>`;
}

// restoreRoute returns to the route that was open before an OIDC login.
export function restoreRoute() {
  const hash = sessionStorage.getItem(returnToKey);
  sessionStorage.removeItem(returnToKey);
  if (hash && !location.hash) location.replace(hash);
}

// Logout is hidden under `gitswarm ui`, where access ends when the command exits.
export function Logout() {
  if (!live.viewer || location.pathname !== "/") return null;
  const logOut = async () => {
    await mutate("POST", "logout");
    location.reload();
  };
  const { role, source, environment } = live.viewer;
  return html`<span class="viewer"><span class="muted" title=${`role ${role}${source ? `, limited to ${environment ? `environment ${environment}` : `source ${source}`}` : ""}`}>${live.viewer.name}</span> <button class="plain" onClick=${logOut}>Log out</button></span>`;
}
