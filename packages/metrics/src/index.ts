/** The figures of a process as text for Prometheus. */
export { FrontEndMetrics } from "./front-end-metrics.ts";
export { MetricSet } from "./metric-set.ts";
export { PrivateNames } from "./private-names.ts";
export { serveMetrics } from "./serve-metrics.ts";
export { addWorkMetrics } from "./work-metrics.ts";
