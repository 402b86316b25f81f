/**
 * Gives a session inode counts of one shard. What it leaves unused is lost, so the first grant is
 * small, and the next ones grow.
 *
 * Invariant: the counts belong to the session only once the log says so durably. Otherwise another
 * could get them after a crash.
 */
import { CfsError, errnoByCode } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import type { CountRange } from "@cfs/namespace";
import type { ShardLog } from "./ports.ts";

/** A mount asks again when half is used, and the other half lasts about as long as a commit. */
const firstCount = 256;
const growth = 8;

export interface GrantWish {
  readonly clientId: ClientId;
  readonly countMax: number;
  /** Resolves with whether the shard has counts of another one. */
  readonly borrow: () => Promise<boolean>;
}

export async function grantCounts(log: Pick<ShardLog, "state" | "run">, { clientId, countMax, borrow }: GrantWish): Promise<CountRange> {
  const earlierCount = (log.state.session(clientId)?.grants ?? []).reduce((sum, { begin, end }) => sum + end - begin, 0);
  const count = Math.min(countMax, Math.max(firstCount, growth * earlierCount));
  for (;;) {
    const { errno, granted } = await log.run({ type: "grantInodes", clientId, count });
    if (granted !== undefined) {
      // For the next grant. That asks again if it needs the loan, and gets the error.
      borrow().catch(() => undefined);
      return granted;
    }
    if (errno !== errnoByCode.NO_SPACE || !(await borrow())) throw CfsError.fromErrno(errno, "inode numbers were not granted");
  }
}
