// @ts-nocheck
// The Domains page: HTTP routes and TLS certificates.
import { html, ErrorMessage, StatusBadge } from "./view.js";
import { now, formatDuration } from "./time.js";
import { ActionButton } from "./act.js";
import { retryCertificate } from "./cluster-actions.js";
import { usePolling } from "./answer.js";

export function Routes() {
  const [routes, problem] = usePolling("v1/routes");
  const [certificates] = usePolling("v1/certificates");
  return html`
    <h1 tabindex="-1">Domains</h1>
    ${problem && html`<${ErrorMessage} problem=${problem} />`}
    <section aria-labelledby="routes"><h2 id="routes">Routes</h2>
      ${routes?.length === 0 && html`<p class="empty">No HTTP routes.</p>`}
      ${routes?.length > 0 && html`<table class="listed">
        <thead><tr><th>Service</th><th>Rule</th><th>Protocols</th><th>Problem</th></tr></thead>
        <tbody>${routes.map((route) => html`<tr key=${route.service + route.name}>
          <th scope="row"><a href="#/stacks/${encodeURIComponent(route.service.split("/")[0])}">${route.service}</a></th>
          <td><code>${route.rule}</code></td>
          <td>${[route.http && "http", route.https && "https"].filter(Boolean).join(", ") || "–"}</td>
          <td class="message">${route.problem && html`<${StatusBadge} word="failing" tone="bad" /> `}${route.problem || (route.maintenance && "in maintenance mode")}</td>
        </tr>`)}</tbody></table>`}
    </section>
    <section aria-labelledby="certificates"><h2 id="certificates">Certificates</h2>
      ${certificates?.length === 0 && html`<p class="empty">No certificates are needed.</p>`}
      ${certificates?.length > 0 && html`<table class="listed">
        <thead><tr><th>Host</th><th>Issuer</th><th>Expires in</th><th>Problem</th></tr></thead>
        <tbody>${certificates.map((item) => html`<tr key=${item.host}>
          <th scope="row">${item.host}</th>
          <td>${issuerOf(item.issuer)}</td>
          <td data-label=${item.expires && "left"}>${item.expires ? formatDuration(Date.parse(item.expires) - now()) : "–"}</td>
          <td class="message">${item.problem} ${item.problem && html`<${ActionButton} showCommand action=${retryCertificate(item.host)} />`}</td>
        </tr>`)}</tbody></table>`}
    </section>`;
}

// issuerOf shortens an ACME directory URL to its host.
const issuerOf = (issuer) => (URL.canParse(issuer) && new URL(issuer).host) || issuer || "–";
