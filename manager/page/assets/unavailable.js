// Says what a response about the past lacks.
import { html } from "./view.js";

/** @type {Record<string, string>} */
const reasons = { down: "down", outdated: "needs an upgrade", "no-response": "did not respond" };

/** @param {{ nodes: { node: string, reason: string }[] | null }} props */
export const Unavailable = ({ nodes }) => Boolean(nodes?.length) && html`<p class="wait unavailable" role="note">
  <strong>Incomplete:</strong> no data from ${nodes?.map(({ node, reason }) => `${node} (${reasons[reason] ?? reason})`).join(", ")}.
</p>`;

// An older leader ignores the time range of a request.
export const OlderLeader = () => html`
  <p class="empty">The leader runs an older build. Run <code>gitswarm cluster upgrade</code> to get the charts.</p>`;
