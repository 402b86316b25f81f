/** Metrics count requests by kind. Two kinds keep the labels that 0.4.0 has given them. */
import type { Request } from "../format/session-format.ts";

export function labelOf({ kind }: Request): string {
  return kind === "range" ? "stake" : kind === "releaseRange" ? "unstake" : kind;
}
