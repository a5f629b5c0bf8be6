// The paths of pages, for links.

/**
 * logsPath returns the path of the log view for STACK or STACK/SERVICE. Empty filters are omitted.
 * @param {string} target @param {{ since?: string, until?: string, revision?: string, grep?: string }} [filters]
 */
export function logsPath(target, filters) {
  const [stack, service] = target.split("/");
  const query = Object.entries({ service, ...filters }).filter(([, value]) => value);
  return `stacks/${encodeURIComponent(stack)}/logs/${new URLSearchParams(query)}`.replace(/\/$/, "");
}

/**
 * linkFor returns the page that an action views, or on which it can be reviewed.
 * @param {API.Action} action
 * @returns {[path: string, text: string] | undefined}
 */
export function linkFor({ kind, target = "", revision }) {
  const path = encodeURI(target), [stack, service = ""] = path.split("/");
  switch (kind) {
    case "view-stack": return [`stacks/${stack}`, "View stack"];
    case "view-plan": return [`stacks/${stack}/changes`, "View changes"];
    case "view-logs": return [logsPath(target, { revision }), "View logs"];
    case "view-usage": return [`stacks/${stack}/usage${service && `/${service}`}`, "View metrics"];
    case "view-build": return [`stacks/${stack}/builds`, "View build"];
    case "view-job": return [`cron/${path}`, "View job"];
    case "view-variables": return [`stacks/${stack}/variables`, "View variables"];
    case "view-keys": return [`stacks/${stack}/keys`, "View keys"];
    case "view-node": return path ? [`machines/${path}`, "View node"] : ["machines", "View nodes"];
    case "view-volume": case "restore": return path ? [`volumes/${path}`, "View volume"] : ["volumes", "View volumes"];
    case "view-domains": return ["routes", "View domains"];
    case "view-sources": return ["sources", "View sources"];
    case "view-images": return ["images", "View image updates"];
  }
}
