/**
 * How the answer to a request is sent: now, later, as an error, or not at all when nobody waits.
 */
import { CfsError } from "@cfs/core";
import type { ClientId, GrantedLease } from "@cfs/core";
import { encodeNumbersReply } from "../format/reply-format.ts";

export interface ReplyBody {
  readonly errno: number;
  readonly body: Uint8Array;
  /** What the session may use from now on. */
  readonly leases?: readonly GrantedLease[];
}

export type SendReply = (reply: ReplyBody, parts: readonly Uint8Array[], release: (() => void) | null) => void;

/** A reply whose leases are still to be granted, as far as nobody stands in the way. */
export type Leases = readonly GrantedLease[];
export const noLeases: Leases = Object.freeze([]);

export interface Wait {
  /** The request was cancelled, or its connection has ended. */
  readonly isOver: boolean;
}

/** Who gets a reply, and the leases that will go with it. */
export interface Asker {
  readonly clientId: ClientId;
  readonly granted: GrantedLease[];
  readonly wait: Wait;
}

/** The result ends the wait, and calls what `begin` has returned. */
export function withWait(begin: (wait: Wait) => (() => void) | null): () => void {
  const wait = { isOver: false };
  const cancel = begin(wait);
  return () => {
    wait.isOver = true;
    cancel?.();
  };
}

/** A mount never releases a lease that it has not heard of, so others would wait forever. */
export function mustBeAwaited({ isOver }: Wait): void {
  if (isOver) throw new CfsError("INTERRUPTED", "nobody waits for the answer any more");
}

export function sendNumbers(send: SendReply, numbers: readonly number[]): void {
  send({ errno: 0, body: encodeNumbersReply(numbers) }, [], null);
}

/** `leases` go with an error too: a mount cannot release a lease that it does not know. */
export function later(reply: Promise<ReplyBody>, send: SendReply, leases?: Leases): void {
  reply.then(
    (ready) => send(ready, [], null),
    (reason: unknown) => sendError(send, reason, leases),
  );
}

export function sendError(send: SendReply, reason: unknown, leases: Leases = noLeases): void {
  const error = CfsError.from(reason);
  send({ errno: error.errno, body: Buffer.from(error.text, "utf8"), leases }, [], null);
}
