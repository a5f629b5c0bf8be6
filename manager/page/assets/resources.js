// @ts-nocheck
// The first tab of a stack: its resource graph and its replicas.
import { html, ErrorMessage } from "./view.js";
import { live } from "./live.js";
import { useQuery } from "./answer.js";
import { Graph } from "./graph.js";
import { Replicas } from "./replicas.js";

export function Resources({ stack, changed }) {
  // A volume's health can change without a change to its stack, but not without a problem.
  const [resources, problem] = useQuery(`v1/stacks/${encodeURIComponent(stack.name)}/resources`, {}, `${changed} ${live.cluster.problems.length}`);
  // Older clusters respond with 404, and get no graph.
  return html`
    ${problem && problem.status !== 404 && html`<${ErrorMessage} problem=${problem} />`}
    ${resources?.length === 0 && html`<p class="empty">No revision of this stack has been deployed yet.</p>`}
    ${resources?.length > 0 && html`<${Graph} stack=${stack} resources=${resources} />`}
    <${Replicas} stack=${stack} changed=${changed} />`;
}
