/** The process that serves programs in other languages, by a Unix socket and shared memory. */
export { Agent } from "./agent.ts";
export type { Settings } from "./requests.ts";
