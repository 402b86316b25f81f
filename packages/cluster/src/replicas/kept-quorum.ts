/** The last check before a shard changes its voters. A shard without a quorum cannot undo that. */
import { assert } from "@cfs/core";
import type { ConfigurationStep } from "@cfs/replication";
import type { GroupView } from "./replica-plan.ts";

export function assertKeepsQuorum(steps: readonly ConfigurationStep[], { configuration, caughtUp }: GroupView, leader: number): void {
  const joining = steps.filter(({ type }) => type === "addVoter").map(({ node }) => node);
  const leaving = configuration.voters.filter((voter) => steps.some(({ type, node }) => node === voter && type !== "addVoter"));
  if (joining.length + leaving.length === 0) return;
  const voters = [...configuration.voters, ...joining].filter((node) => !leaving.includes(node));
  assert(!leaving.includes(leader), "a leader keeps its own vote");
  assert(2 * voters.filter((node) => caughtUp.has(node)).length > voters.length, "most of the next voters have caught up");
}
