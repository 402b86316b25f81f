/** The clocks of tests and benchmarks in all packages. */
export { ManualClock } from "./manual-clock.ts";
export { scriptClock } from "./script-clock.ts";
