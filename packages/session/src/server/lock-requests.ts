/** Answers the lock requests of a session. */
import { CfsError } from "@cfs/core";
import type { ClientId, Clock } from "@cfs/core";
import { numbersOfTest } from "../format/lease-format.ts";
import type { LockMessage } from "../format/lease-format.ts";
import { asksToSpread } from "../locks/reserved-locks.ts";
import type { ShardLog, ShardLogs } from "./ports.ts";
import { sendError, sendNumbers } from "./replies.ts";
import type { SendReply } from "./replies.ts";
import { requestOf } from "./sharing.ts";
import type { Sharing } from "./sharing.ts";

interface LockRequestsParts {
  readonly shards: ShardLogs<Pick<ShardLog, "state">>;
  readonly sharing: Sharing;
  readonly clock: Pick<Clock, "monotonicMs">;
}

const nothing = new Uint8Array(0);

function sendDone(send: SendReply): void {
  send({ errno: 0, body: nothing }, [], null);
}

function interrupted(): CfsError {
  return new CfsError("INTERRUPTED", "nobody waits for the lock any more");
}

/** The result gives the request up. */
export function answerLock(parts: LockRequestsParts, lock: LockMessage, clientId: ClientId, send: SendReply): (() => void) | null {
  const { sharing, shards } = parts;
  if (lock.action === "wait") return waitForLock(parts, lock, clientId, send);
  if (lock.action === "delegate" || lock.action === "giveBack") {
    if (lock.action === "giveBack") sharing.delegations.giveBack(clientId, lock);
    else if (!sharing.delegate(clientId, lock)) throw new CfsError("AGAIN", `others use the locks of inode ${lock.ino}`);
    sendDone(send);
    return null;
  }
  const request = requestOf(clientId, lock);
  let isOver = false;
  const answer = (): void => {
    // The session may have ended meanwhile, and then nobody would free its lock.
    if (isOver) return sendError(send, interrupted());
    if (lock.action === "test") {
      const held = sharing.locks.conflict(request);
      // The pid is 0 for a process of another mount.
      const pid = held?.owner.session === clientId ? held.pid : 0;
      return sendNumbers(send, numbersOfTest(held && { ...held, pid }, lock.isNarrow === true));
    }
    if (lock.action === "unlock") sharing.locks.unlock(request);
    else if (!sharing.locks.tryLock(request)) return sendError(send, new CfsError("AGAIN", `inode ${lock.ino} is locked by somebody else`));
    sendDone(send);
  };
  const { spread } = sharing.reservations;
  if (spread !== null && asksToSpread(lock, shards.list[0]?.state)) spread().then(answer, (reason: unknown) => sendError(send, reason));
  else sharing.whenLocksKnown(clientId, lock, answer);
  return () => void (isOver = true);
}

function waitForLock({ sharing, clock }: LockRequestsParts, lock: LockMessage, clientId: ClientId, send: SendReply): () => void {
  const refuse = (error: CfsError): void => {
    endWait();
    cancel();
    sendError(send, error);
  };
  const endWait = sharing.lockWaits.begin(requestOf(clientId, lock), clock.monotonicMs(), refuse);
  const cancel = sharing.lock(clientId, lock, (error) => {
    endWait();
    if (error === undefined) sendDone(send);
    else sendError(send, error);
  });
  return () => refuse(interrupted());
}
