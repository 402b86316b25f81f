/**
 * Brings what a check has found and can prove into the logs of the shards, a few hundred items in a
 * command. Mounts go on in between.
 *
 * The state has changed since the check. So a sum is mended by its difference, marks and lists are
 * judged again, and links and parents change only if the inode is as the check saw it. A difference
 * must not be applied twice, so fsck.ts mends only from a check that began after the last mending.
 */
import { live, mendItemsMax, placeMarkOf, rulesWithLostFolders, rulesWithScreening, shardOf, weightOfMend } from "@cfs/namespace";
import type { Command, MendItem, Problem } from "@cfs/namespace";
import type { FsckParts } from "./fsck.ts";
import { makeLostFolder } from "./lost-folder.ts";
import type { LostFolder } from "./lost-folder.ts";

type MendedShards = Pick<FsckParts["engine"], "allShards" | "views" | "shards">;

/** Each problem in the shard that it names. */
export async function mendProblems(parts: FsckParts, problems: readonly Problem[], signal: AbortSignal): Promise<void> {
  const isLost = ({ mends }: Problem): boolean => mends.some(({ kind }) => kind === "reconnect");
  await commitAll(
    parts.engine,
    problems.filter((problem) => !isLost(problem)),
    signal,
  );
  // The folder needs an inode number, so the counters of all shards must be right by now.
  const lost = problems.filter(isLost);
  const folder = lost.length === 0 ? null : await newFolder(parts);
  if (folder === null) return;
  const inFolder = (problem: Problem): Problem => ({
    ...problem,
    mends: problem.mends.map((mend) => (mend.kind === "reconnect" ? { ...mend, parent: folder.ino } : mend)),
  });
  await commitAll(parts.engine, lost.map(inFolder), signal);
  parts.logger.warn("files that had lost their names are in a folder that only root can enter", { path: folder.path, count: lost.length });
}

async function newFolder({ engine, clock, logger }: FsckParts): Promise<LostFolder | null> {
  const { allShards, keep, shards, views } = engine;
  // Earlier rules would put the files into the root directory, where everybody finds them.
  if ((shards.map?.rulesVersion ?? 1) < rulesWithLostFolders) {
    logger.warn("files without a name keep their data, but get no name yet", { next: "finish the upgrade, and repair again" });
    return null;
  }
  return makeLostFolder(
    {
      inode: (ino) => views.inode(live, ino),
      dirent: (parent, name) => views.dirent(live, parent, name),
      mend: (item) =>
        keep.leases.during([item.parent], () =>
          allShards.commit(
            shardOf(item.parent, shards.count),
            { type: "mend", items: [item] },
            "the state rejected a folder for lost files",
          ),
        ),
    },
    clock.wallTime(),
  );
}

async function commitAll(engine: MendedShards, problems: readonly Problem[], signal: AbortSignal): Promise<void> {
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
