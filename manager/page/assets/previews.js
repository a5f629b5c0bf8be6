// @ts-nocheck
// Pull request previews, like `gitswarm preview ls`.
import { html, ErrorMessage, StatusBadge } from "./view.js";
import { now, formatDuration } from "./time.js";
import { Commit, PullRequest } from "./links.js";
import { ActionButton } from "./act.js";
import { extendPreview, removePreview } from "./cluster-actions.js";
import { withQuery } from "./ask.js";
import { usePolling } from "./answer.js";

export function Previews() {
  const [previews, problem] = usePolling("v1/previews");
  const identify = ({ name, source }) => (previews.some((other) => other.name === name && other.source !== source) ? [name, source] : [name]);
  return html`
    <h1 tabindex="-1">Previews</h1>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    ${previews?.length === 0 && html`<p class="empty">No previews. Run <code>gitswarm preview apply</code> to deploy a pull request's stacks alongside production.</p>`}
    ${previews?.length > 0 && html`<table class="previews listed">
      <thead><tr><th>Name</th><th>State</th><th>Revision</th><th>Expires in</th><th>Stacks</th><th>URLs</th><th>Actions</th></tr></thead>
      <tbody>${previews.map((preview) => html`<tr key=${preview.source + preview.name}>
        <th scope="row">${preview.name}</th>
        <td><${StatusBadge} word=${preview.state} />${preview.state === "failed" && html`<br />${preview.why}`}</td>
        <td><${Commit} stack=${{ preview }} revision=${preview.revision} /><br />
          ${preview.serving && preview.serving !== preview.revision && html`serves <${Commit} stack=${{ preview }} revision=${preview.serving} /><br />`}
          <${PullRequest} stack=${{ preview }} /></td>
        <td data-label="left">${formatDuration(Date.parse(preview.until) - now())}</td>
        <td>${preview.stacks.map((name) => html`<a href="#/stacks/${encodeURIComponent(name)}">${name}</a> `)}</td>
        <td>${preview.urls.map((url) => html`<a href=${withQuery("#/previews/open", { source: preview.source, name: preview.name, url })} target="_blank">${url}</a> `)}</td>
        <td><${ActionButton} showCommand action=${extendPreview(...identify(preview))} /><${ActionButton} showCommand action=${removePreview(...identify(preview))} /></td>
      </tr>`)}</tbody></table>`}`;
}
