// @ts-nocheck
// bytes formats a byte count like the CLI: 12.5MiB.
export function bytes(count = 0) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let unit = 0;
  for (; count >= 1024 && unit < units.length - 1; unit++) count /= 1024;
  return `${unit ? count.toFixed(1) : Math.round(count)}${units[unit]}`;
}
