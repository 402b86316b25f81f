/**
 * Brings what a check found and can prove into the logs of the shards: sums by their differences,
 * marks and lists judged anew, nameless files into the root.
 *
 * A few hundred items per command, one command at a time: mounts go on in between. Applying
 * something twice does no harm but to sums, so a sum is mended only from a check that was made
 * after the last mending (fsck.ts).
 */
import { mendItemsMax } from "@cfs/namespace";
import type { Command, MendItem, Problem } from "@cfs/namespace";
import type { AllShards } from "./all-shards.ts";

/** Items with lists inside count as many as they hold. */
function weightOf(item: MendItem): number {
  if (item.kind === "segment") return 1 + item.refs.length / 8;
  if (item.kind === "extentBytes") return 1 + item.bytes.length / 8;
  return item.kind === "regions" ? 1 + item.indexes.length / 8 : 1;
}

type MendedShards = Pick<AllShards, "commit">;

/** Each problem in the shard that it names. */
export async function mendProblems(shards: MendedShards, problems: readonly Problem[], signal: AbortSignal): Promise<void> {
  for (const [shard, own] of Map.groupBy(problems, (problem) => problem.shard)) await mendShard(shards, shard, own, signal);
}

async function mendShard(shards: MendedShards, shard: number, problems: readonly Problem[], signal: AbortSignal): Promise<void> {
  const propose = (command: Command): Promise<void> => shards.commit(shard, command, `the state rejected a repair (${command.type})`);
  let items: MendItem[] = [];
  let weight = 0;
  const send = async (): Promise<void> => {
    signal.throwIfAborted();
    if (items.length > 0) await propose({ type: "mend", items });
    items = [];
    weight = 0;
  };
  for (const mend of problems.flatMap(({ mends }) => mends)) {
    if (mend.kind === "reap") {
      await propose({ type: "reap", ino: mend.ino });
      continue;
    }
    // The root directory may be in another shard: names there come alone.
    if ((items[0]?.kind === "reconnect") !== (mend.kind === "reconnect")) await send();
    items.push(mend);
    weight += weightOf(mend);
    if (weight >= mendItemsMax) await send();
  }
  await send();
}
