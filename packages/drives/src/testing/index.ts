/** For tests only: the drives of a node in memory. */
export { NodeBed } from "./node-bed.ts";
