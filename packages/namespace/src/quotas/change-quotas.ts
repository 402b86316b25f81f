/** Sets and removes limits, and has the inodes of a shard count for their owners. */
import { done, fail } from "../outcome.ts";
import { rulesWithSnapshots } from "../rules-version.ts";
import type { Outcome, State } from "../state/state.ts";
import type { ChangeQuotas } from "./quota-records.ts";

export function changeQuotas(state: State, { change }: ChangeQuotas): Outcome {
  const { content } = state;
  if (content === null || (content.superblock()?.rulesVersion ?? 1) < rulesWithSnapshots) return fail("NOT_SUPPORTED");
  const { quotas } = content;
  if (change.kind === "set") quotas.set(change.quota, change.quota);
  else if (change.kind === "remove") quotas.set(change.account, null);
  else {
    for (const inode of change.inos.map((ino) => state.inode(ino))) {
      if (inode === null || inode.isOwnerCharged === true) continue;
      quotas.takeOut(inode);
      content.changeHint(inode);
      inode.isOwnerCharged = true;
    }
    const { after = 0, isDone = false } = quotas.ownerCount ?? {};
    quotas.setOwnerCount({ after: change.inos.at(-1) ?? after, isDone: isDone || change.isLast });
  }
  return done;
}
