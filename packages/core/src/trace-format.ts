/**
 * The context of a trace, in front of the head of a request on a Session, Drives or Blocks stream.
 *
 *   | 0 u8 | trace id 16 | id of the calling span 8 | the head as it is without a trace |
 *
 * No other head of these streams begins with 0. Only sampled requests have the prefix, and its
 * fields have fixed places, so native code can find them without decoding the request.
 */
import { CfsError } from "./errors.ts";

export const traceIdBytes = 16;
export const traceContextBytes = 24;

export function withTrace(head: Uint8Array, context: Uint8Array | null | undefined): Uint8Array {
  return context === null || context === undefined ? head : Buffer.concat([Buffer.alloc(1), context, head]);
}

/** A view of the head, or null if it has no context. */
export function traceOf(head: Uint8Array): Uint8Array | null {
  if (head[0] !== 0) return null;
  if (head.length <= 1 + traceContextBytes) throw new CfsError("CORRUPT", `a request with a trace has only ${head.length} bytes`);
  return head.subarray(1, 1 + traceContextBytes);
}

export function withoutTrace(head: Uint8Array): Uint8Array {
  return traceOf(head) === null ? head : head.subarray(1 + traceContextBytes);
}
