/** What a session has counted. */
import { operations } from "./operations/table.ts";

export interface SessionStatistics {
  readonly requests: number;
  readonly replies: number;
  readonly batches: number;
  readonly pending: number;
  readonly interrupted: number;
  readonly malformed: number;
  readonly refused: number;
  /** Requests by the name of their operation, those that came. */
  readonly byOperation: Readonly<Record<string, number>>;
}

/** `counts`: by opcode. */
export function countsByName(counts: Float64Array): Record<string, number> {
  const byOperation: Record<string, number> = {};
  for (const [code, operation] of operations.entries()) {
    const count = counts[code] as number;
    if (operation !== undefined && count > 0) byOperation[operation.name] = count;
  }
  return byOperation;
}
