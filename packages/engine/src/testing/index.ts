/** For tests only: an engine over drives in memory. */
export { EngineBed } from "./engine-bed.ts";
