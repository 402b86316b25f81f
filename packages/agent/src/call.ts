/** What the handler of a call gets, and how its failure looks on the wire. */
import { getSystemErrorMap } from "node:util";
import { CfsError, UsageError } from "@cfs/core";
import type { FileSystem } from "@cfs/library";
import type { Channel } from "./channel.ts";
import type { Requests } from "./requests.ts";

export interface Call {
  readonly fs: FileSystem;
  readonly channel: Pick<Channel, "signal" | "space" | "sendMore">;
  /** Names the process that calls. */
  readonly owner: string;
  readonly payload: Buffer;
  /** The handler sets it if it leaves bytes in `channel.space` for its last reply. */
  replyBytes: number;
}

export type Handlers<Names extends keyof Requests> = {
  readonly [Name in Names]: (request: Requests[Name], call: Call) => Promise<unknown>;
};

export interface Failure {
  readonly errno: number;
  /** Empty if the usual text of the errno says it all. */
  readonly message: string;
}

const systemErrors = getSystemErrorMap();

/** Throws a defect again, which ends the agent. */
export function failureOf(reason: unknown): Failure {
  if (reason instanceof CfsError) return { errno: reason.errno, message: [reason.text, reason.details["next"]].filter(Boolean).join("; ") };
  if (reason instanceof UsageError) return failureOf(new CfsError("INVALID", reason.message, { details: { next: reason.next } }));
  if (!(reason instanceof Error)) throw reason;
  const { code, errno, cause, message } = reason as NodeJS.ErrnoException;
  if (errno !== undefined) {
    const isUsual = message.startsWith(`${code}: ${systemErrors.get(errno)?.[1]},`);
    const text = isUsual ? "" : cause instanceof CfsError ? failureOf(cause).message : message;
    return { errno: Math.abs(errno), message: text };
  }
  if (reason instanceof SuppressedError) return failureOf(reason.suppressed);
  if (/^(?:ERR_INVALID_ARG|ERR_OUT_OF_RANGE|ABORT_ERR)/.test(code ?? "")) return failureOf(new CfsError("INVALID", message));
  throw reason;
}

/** Null if it fails with one of these codes of `node:fs`. */
export async function unlessCode<Value>(codes: readonly string[], work: Promise<Value>): Promise<Value | null> {
  try {
    return await work;
  } catch (reason) {
    if (codes.includes((reason as NodeJS.ErrnoException).code ?? "")) return null;
    throw reason;
  }
}
