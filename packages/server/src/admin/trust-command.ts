/**
 * Dates a change of the trust record. Before rules version 11, each change deletes the enrolments
 * that have ended by its date. After a jump of the clocks or a long pause, that would be all.
 * So under those rules the date stays at the first such end.
 */
import { CfsError, earliestMs } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { Ports } from "@cfs/engine";
import { rulesWithLastingMembers } from "@cfs/namespace";
import type { ChangeTrust, TrustBook, TrustChange } from "@cfs/namespace";

type TrustClock = Pick<Clock, "wallTime" | "bounds">;

interface Members {
  readonly book: TrustBook;
  readonly hasLastingMembers: boolean;
}

/** A revocation is forgotten a week after its date, and must outlast the logins of its person. */
const revocationEarlySecMax = 86_400;

function dateOf({ book, hasLastingMembers }: Members, clock: TrustClock, change: TrustChange): number {
  const nowSec = clock.wallTime().sec;
  if (hasLastingMembers) return nowSec;
  let harmlessSec = nowSec;
  for (const { id, untilSec } of book.enrolments.values()) if (!book.tickets.has(id)) harmlessSec = Math.min(harmlessSec, untilSec);
  if (change.kind !== "login") return harmlessSec;
  // Old logins free their places by this date, so a client that has gone must not hold it back.
  const sec = Math.max(harmlessSec, Math.floor(earliestMs(clock) / 1000));
  if (change.step.kind !== "revokePerson" || sec >= nowSec - revocationEarlySecMax) return sec;
  throw new CfsError("BUSY", "the time has jumped during an upgrade, so this revocation could end too early", {
    details: { next: "deny the person instead, or first settle the time: cfs admin time show" },
  });
}

export function trustCommand(members: Members, clock: TrustClock, change: TrustChange): ChangeTrust {
  return { type: "changeTrust", nowSec: dateOf(members, clock, change), change };
}

/** For the coordinator, which also has such changes on a server without certificates. */
export function commitTrust(
  { shards: { first } }: Ports<"shards">,
  clock: TrustClock,
  change: TrustChange,
  failure: string,
): Promise<unknown> {
  const hasLastingMembers = (first.state.superblock()?.rulesVersion ?? 1) >= rulesWithLastingMembers;
  return first.commit(trustCommand({ book: first.state.trust(), hasLastingMembers }, clock, change), failure);
}
