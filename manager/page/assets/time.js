// @ts-nocheck
// Formats times like the CLI. Relative times use the cluster's clock, because the browser's may be skewed.
let clockOffset = 0; // milliseconds

export const setClock = (at) => { clockOffset = Date.parse(at) - Date.now(); };
export const now = () => Date.now() + clockOffset;

// formatDuration returns "12s", "4m", "3h" or "9d".
export function formatDuration(milliseconds) {
  const seconds = Math.max(0, Math.floor(milliseconds / 1000));
  if (seconds < 120) return `${seconds}s`;
  if (seconds < 7200) return `${Math.floor(seconds / 60)}m`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)}h`;
  return `${Math.floor(seconds / 86400)}d`;
}

// ago returns a relative time, or "" for a missing or zero time.
export const ago = (at) => (!at || at.startsWith("0001") ? "" : `${formatDuration(now() - Date.parse(at))} ago`);

export const formatTime = (at) => new Date(at).toLocaleTimeString([], { hour12: false });
export const formatDateTime = (at) => new Date(at).toLocaleString([], { dateStyle: "medium", timeStyle: "short", hour12: false });

// formatMoment is exact to the second and names the zone, for a time at which data is cut off.
export const formatMoment = (at) => new Date(at).toLocaleString([], { dateStyle: "medium", timeStyle: "long", hourCycle: "h23" });

// shortRevision abbreviates main@sha1:3f2c91ab… to main@3f2c91a.
export function shortRevision(revision) {
  const [, branch, commit] = /^(.*)@sha1:([0-9a-f]+)$/.exec(revision ?? "") ?? [];
  return commit ? `${branch}@${commit.slice(0, 7)}` : revision ?? "";
}
