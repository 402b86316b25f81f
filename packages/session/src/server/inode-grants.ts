/**
 * Gives a session inode counts of one shard. What it leaves unused is lost, so the first grant is
 * small, and the next ones grow.
 *
 * Invariant: the counts belong to the session only once the log says so durably. Otherwise another
 * could get them after a crash.
 */
import { assert, CfsError } from "@cfs/core";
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

export async function grantCounts(log: Pick<ShardLog, "state" | "commit">, { clientId, countMax, borrow }: GrantWish): Promise<CountRange> {
  const earlierCount = (log.state.session(clientId)?.grants ?? []).reduce((sum, { begin, end }) => sum + end - begin, 0);
  const count = Math.min(countMax, Math.max(firstCount, growth * earlierCount));
  for (;;) {
    try {
      const { granted } = await log.commit({ type: "grantInodes", clientId, count }, "inode numbers were not granted");
      assert(granted !== undefined, "a grant that succeeded names what was granted");
      // For the next grant. That asks again if it needs the loan, and gets the error.
      borrow().catch(() => undefined);
      return granted;
    } catch (reason) {
      if (!(reason instanceof CfsError) || reason.code !== "NO_SPACE" || !(await borrow())) throw reason;
    }
  }
}
