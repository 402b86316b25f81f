/**
 * Brings what a check has found and can prove into the logs of the shards, a few hundred items in a
 * command. Mounts go on in between.
 *
 * The state has changed since the check. So a sum is mended by its difference, marks and lists are
 * judged again, and links and parents change only if the inode is as the check saw it. A difference
 * must not be applied twice, so fsck.ts mends only from a check that began after the last mending.
 */
import { live, mendItemsMax, placeMarkOf, rulesWithScreening, weightOfMend } from "@cfs/namespace";
import type { Command, MendItem, Problem } from "@cfs/namespace";
import type { FsckParts } from "./fsck.ts";

type MendedShards = Pick<FsckParts["engine"], "allShards" | "views" | "shards">;

/** Each problem in the shard that it names. */
export async function mendProblems(engine: MendedShards, problems: readonly Problem[], signal: AbortSignal): Promise<void> {
  for (const [shard, own] of Map.groupBy(problems, (problem) => problem.shard)) {
    for await (const command of commandsFor(engine, own)) {
      signal.throwIfAborted();
      await engine.allShards.commit(shard, command, `the state rejected a repair (${command.type})`);
    }
  }
}

async function* commandsFor(engine: MendedShards, problems: readonly Problem[]): AsyncGenerator<Command> {
  const isAlone = ({ mends: [first] }: Problem): boolean => first?.kind === "reap" || first?.kind === "ifUnchanged";
  let items: MendItem[] = [];
  let weight = 0;
  for (const item of problems.flatMap((problem) => (isAlone(problem) ? [] : itemsOf(problem)))) {
    items.push(item);
    weight += weightOfMend(item);
    if (weight < mendItemsMax) continue;
    yield { type: "mend", items };
    [items, weight] = [[], 0];
  }
  if (items.length > 0) yield { type: "mend", items };
  // These come last, because they rely on the counters.
  for (const problem of problems) {
    const [first] = problem.mends;
    if (first?.kind === "reap") yield { type: "reap", ino: first.ino };
    if (first?.kind !== "ifUnchanged") continue;
    const knowsConditions = (engine.shards.map?.rulesVersion ?? 1) >= rulesWithScreening;
    const inode = await engine.views.inode(live, first.ino);
    if (inode !== null && placeMarkOf(inode) === first.mark) yield { type: "mend", items: itemsOf(problem).slice(knowsConditions ? 0 : 1) };
  }
}

function itemsOf({ mends }: Problem): MendItem[] {
  return mends.filter((mend) => mend.kind !== "reap");
}
