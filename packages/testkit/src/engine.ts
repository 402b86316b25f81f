/**
 * A real engine in this process, for front ends whose tests need what the server in memory lacks.
 */
export { EngineBed } from "@cfs/engine/testing";
