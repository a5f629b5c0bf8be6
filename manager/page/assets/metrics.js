// What the charts show, and how their values are formatted.
import { bytes } from "./bytes.js";

/**
 * @typedef {Exclude<keyof API.ServicePoint | keyof API.NodePoint, "at" | "peakAt">} Field
 * @typedef {{ at: string } & Partial<Record<Field, number>>} Point
 *
 * @typedef {object} Metric
 * @property {string} name
 * @property {Field} field
 * @property {(value: number) => string} format
 * @property {number} top the lowest maximum of the axis
 * @property {number[]} [steps] the distances between ticks to choose from
 * @property {Field} [peak] drawn as a thin line
 * @property {Field} [limit] drawn as a dashed line
 * @property {Field} [zeroWith] an absent value is zero, not a gap, in a point that has this field
 * @property {boolean} [optional] only services that have a value get a line
 * @property {string} [total] what the value of a whole range is, if not its average
 * @property {API.UsageRegression["metric"][]} [regressions] those that this chart highlights
 */

const round = (/** @type {number} */ value) => Number(value.toFixed(value < 1 ? 3 : 1));
export const cores = (/** @type {number} */ value) => `${round(value)} cores`;
export const share = (/** @type {number} */ value) => `${Number((value * 100).toPrecision(3))}%`;
export const duration = (/** @type {number} */ seconds) => (seconds < 1 ? `${round(seconds * 1000)} ms` : `${round(seconds)} s`);

const size = { top: 2 ** 20, steps: Array.from({ length: 50 }, (_, power) => 2 ** power), format: bytes };
const rate = { top: 1, format: (/** @type {number} */ value) => `${round(value)}/s` };
const bandwidth = { ...size, top: 1024, format: (/** @type {number} */ value) => `${bytes(value)}/s` };

/** @type {Metric[]} */
export const httpMetrics = [
  { name: "Requests", field: "requests", ...rate },
  { name: "Errors (5xx)", field: "errors", regressions: ["errors"], ...rate },
  { name: "Latency", field: "latency", total: "95th percentile", regressions: ["latency", "latencyMean"], top: 0.01, format: duration },
];

/** @type {Metric} */
export const memory = { name: "Memory", field: "memory", peak: "memoryPeak", regressions: ["memory"], ...size };

/** @type {Metric} */
export const cpu = { name: "CPU", field: "cpu", peak: "cpuPeak", top: 0.04, format: cores };

/** @type {Metric[]} */
export const resourceMetrics = [
  memory,
  { name: "Memory of one replica", field: "replicaPeak", limit: "memoryLimit", total: "peak", regressions: ["memory"], ...size },
  cpu,
  { name: "CPU throttling", field: "throttled", zeroWith: "cpu", optional: true, top: 0.1, format: share },
  { name: "Volumes", field: "volumes", optional: true, total: "largest", ...size },
  { name: "Network received", field: "received", ...bandwidth },
  { name: "Network sent", field: "sent", ...bandwidth },
];

/** @type {Metric[]} */
export const hostMetrics = [
  { name: "CPU", field: "cpu", peak: "cpuPeak", top: 1, format: share },
  { ...memory, limit: "memoryTotal" },
  { name: "Disk", field: "disk", limit: "diskTotal", ...size },
];

// The metrics that are compared before and after a change.
export const compared = {
  memory: { name: "Memory", format: bytes },
  replicaPeak: { name: "Peak of one replica", format: bytes },
  latency: { name: "Latency (95th percentile)", format: duration },
  latencyMean: { name: "Latency (mean)", format: duration },
  errors: { name: "Failed requests", format: share },
};
