/**
 * Inode counts go from a shard to a session, or as a loan to a busier shard.
 *
 * Invariants: a count is given out once and never again. The loans of a shard rise, so a repeated
 * command cannot bring one back. They lie below `nextInodeCount`, as all counts that it has used.
 */
import type { BorrowInodes, GrantInodes, LendInodes } from "../commands.ts";
import { done, fail } from "../outcome.ts";
import { rulesWithLoans } from "../rules-version.ts";
import { borrowedCount, grantAfter, inodeCountMax, loanFrom } from "../state/number-ranges.ts";
import type { CountRange, Superblock } from "../state/records.ts";
import type { ContentState, Outcome, State } from "../state/state.ts";

export const grantCountMax = 1_000_000;
/**
 * Each batch of a session rewrites its record. A mount uses its ranges in order, and holds far
 * fewer unsent commands than these have counts.
 */
const keptGrantsMax = 128;

export function takeCounts(content: ContentState, superblock: Superblock, wanted: number): CountRange | null {
  const { loan } = superblock;
  if (loan !== undefined && loan.begin < loan.end) {
    const end = Math.min(loan.begin + wanted, loan.end);
    content.setSuperblock(superblock);
    superblock.loan = { begin: end, end: loan.end };
    return { begin: loan.begin, end };
  }
  const { begin, end, next } = grantAfter(superblock, wanted);
  if (end > inodeCountMax) return null;
  content.setSuperblock(superblock);
  superblock.nextInodeCount = next;
  return { begin, end };
}

export function grantInodes({ content }: State, command: GrantInodes): Outcome {
  if (content === null || command.count < 1 || command.count > grantCountMax) return fail("INVALID");
  const superblock = content.superblock();
  const session = content.session(command.clientId);
  if (superblock === null || session === null) return fail("NOT_FOUND");
  const granted = takeCounts(content, superblock, command.count);
  if (granted === null) return fail("NO_SPACE");
  content.setSession(command.clientId, session);
  const last = session.grants.at(-1);
  if (last?.end === granted.begin) last.end = granted.end;
  else session.grants.push({ ...granted });
  if (superblock.rulesVersion >= rulesWithLoans) session.grants = session.grants.slice(-keptGrantsMax);
  content.granted(granted.begin, granted.end);
  return { errno: 0, granted };
}

export function lendInodes({ content }: State, { begin, end }: LendInodes): Outcome {
  const superblock = content?.superblock() ?? null;
  if (content === null || superblock === null || superblock.rulesVersion < rulesWithLoans) return fail("NOT_SUPPORTED");
  const loan = loanFrom(superblock, begin);
  if (loan?.end !== end) return fail("NOT_FOUND");
  content.setSuperblock(superblock);
  superblock.nextInodeCount = loan.next;
  return { errno: 0, granted: { begin: loan.begin, end } };
}

export function borrowInodes({ content }: State, { begin, end }: BorrowInodes): Outcome {
  const superblock = content?.superblock() ?? null;
  if (content === null || superblock === null || superblock.rulesVersion < rulesWithLoans) return fail("NOT_SUPPORTED");
  if (borrowedCount(superblock) > 0) return fail("EXISTS");
  if (begin < (superblock.loan?.end ?? 0) || begin >= end || end > Math.min(superblock.nextInodeCount, inodeCountMax))
    return fail("INVALID");
  content.setSuperblock(superblock);
  superblock.loan = { begin, end };
  return done;
}
