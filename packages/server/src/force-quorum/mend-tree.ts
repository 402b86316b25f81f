/**
 * Makes one sound tree of shards that are of different moments, or empty, and reports each loss.
 *
 * Invariant: no inode that counts a link is dropped. Only names go that lead nowhere.
 */
import { CfsError, systemClock } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { makeLostFolder } from "@cfs/engine";
import type { LostFolder } from "@cfs/engine";
import { checkState, listSnapshots, live, nameOfLost, pastLostCounts, shardOf } from "@cfs/namespace";
import type { Dirent, ProblemMend } from "@cfs/namespace";
import { beginPhase } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import type { Finding } from "../remains/finding.ts";
import { applyOffline } from "../remains/open-transactions.ts";
import { shownPath, TreeRemains } from "../remains/tree-remains.ts";
import type { TreeVisitor } from "../remains/tree-remains.ts";
import type { LostData } from "./lost-data.ts";
import type { NewShard } from "./new-shard.ts";
import type { UsedCounts } from "./used-counts.ts";

export interface MendParts {
  readonly shards: readonly NewShard[];
  readonly data: LostData;
  /** Gets the inodes of lost names. */
  readonly used: UsedCounts;
  readonly job: Job;
  readonly report: (finding: Finding) => void;
}

const problemsMax = 100_000;
/** One mend can uncover the next one: a name, then its counts, then their sums. */
const roundsMax = 8;

/** A directory of an origin gets a lost name back from its bucket. False for any other one. */
function listsAgain(tree: TreeRemains, directory: InodeNumber): boolean {
  if (tree.cut !== live || !tree.isInBucket(directory)) return false;
  return applyOffline(tree.stateOf(directory), { type: "changeOrigin", change: { kind: "listed", directory, skipped: null } }) === 0;
}

async function newFolder({ shards, used }: MendParts, tree: TreeRemains): Promise<LostFolder> {
  const folder = await makeLostFolder(
    {
      inode: async (ino) => tree.inode(ino),
      dirent: async (parent, name) => tree.stateOf(parent).dirent(parent, name),
      async mend(item) {
        const shard = shards[shardOf(item.parent, shards.length)] as NewShard;
        // Its records may be too old to show which numbers it has given out.
        shard.state.setSuperblock(pastLostCounts(shard.superblock, used.highestOf(shard.number)));
        applyOffline(shard.state, { type: "mend", items: [item] });
        const made = shard.state.dirent(item.parent, item.name);
        if (made !== null) tree.markSeen(made.ino);
        await shard.save();
      },
    },
    systemClock().wallTime(),
  );
  if (folder === null) throw new CfsError("NO_SPACE", "the folder for files without a name cannot be made in /lost+found");
  return folder;
}

/** Returns the number of whole live files. */
export async function mendTree(parts: MendParts): Promise<{ readonly fileCount: number }> {
  const { shards, data, job, report } = parts;
  const [first, states] = [shards[0] as NewShard, shards.map(({ state }) => state)];
  const found = { fileCount: 0 };
  // A lost shard can take millions of names along, so their changes must not pile up in memory.
  const changed = new Set<NewShard>();
  const setName = (parent: InodeNumber, name: Name, dirent: Dirent | null): void => {
    const shard = shards[shardOf(parent, shards.length)] as NewShard;
    shard.state.setDirent(parent, name, dirent);
    changed.add(shard);
  };
  const visitorOf = (tree: TreeRemains): TreeVisitor => ({
    enter: async (inode, path) => {
      job.signal.throwIfAborted();
      job.progress.doneBytes += inode.allocatedBytes;
      const { missingBytes, missingRanges } = await data.gapsOf(tree, inode);
      if (missingBytes > 0 && !tree.isInBucket(inode.ino))
        report({
          kind: "incomplete",
          path: shownPath(path),
          reason: "no survivor has these parts",
          sizeBytes: inode.sizeBytes,
          missingBytes,
          missingRanges,
        });
      else if (tree.cut === live && inode.kind !== "directory") found.fileCount++;
      return true;
    },
    afterPage: async () => {
      for (const shard of changed) await shard.save();
      changed.clear();
    },
    lost: (path, reason, name) => {
      if (name === undefined || !listsAgain(tree, name.parent)) report({ kind: "lost", path: shownPath(path), reason });
      if (name === undefined) return;
      parts.used.note(name.ino);
      if (tree.cut === live) setName(name.parent, name.name, null);
    },
  });
  const snapshots = await listSnapshots(first.state);
  for (const state of states) {
    for (const { cut } of snapshots) applyOffline(state, { type: "changeSnapshots", change: { kind: "keep", cut } });
    const { kept, dropped } = state.versions.cuts;
    applyOffline(first.state, { type: "changeSnapshots", change: { kind: "reserve", cut: Math.max(0, ...kept, ...dropped) } });
  }
  beginPhase(
    job,
    "files",
    states.reduce((sum, state) => sum + state.usage().allocatedBytes, 0),
  );
  const tree = new TreeRemains(states);
  await tree.walk(visitorOf(tree));
  let folder: LostFolder | null = null;
  await tree.walkNameless(visitorOf(tree), async ({ ino, kind }) => {
    folder ??= await newFolder(parts, tree);
    const path = `${folder.path}/${nameOfLost(ino)}`;
    setName(folder.ino, nameOfLost(ino), { ino, kind });
    report({ kind: "nameless", path, reason: "its place in the tree is lost" });
    return path;
  });
  beginPhase(job, "snapshots", 0);
  for (const { name, cut, root, path } of snapshots) {
    const view = new TreeRemains(states, cut);
    await view.walk(visitorOf(view), root, `${path.replace(/\/$/, "")}/.snapshots/${name}`);
    if (view.inode(root) === null) first.state.versions.setSnapshot(name, null);
  }
  await mendCounts(parts);
  return found;
}

const wouldFree = ({ lost, state }: NewShard, mend: ProblemMend): boolean => lost.wouldFree(state, mend);

/** What `cfs fsck --repair` does on a server. */
async function mendCounts({ shards, job, report }: MendParts): Promise<void> {
  beginPhase(job, "check", 0);
  // Readers of the feed must look at everything again.
  for (const { state } of shards) applyOffline(state, { type: "mend", items: [] });
  // What a check has cleared before the loss says nothing now.
  for (const { state } of shards) state.frozen.change({ kind: "end", id: state.frozen.head?.id ?? 0 });
  for (let round = 1; ; round++) {
    job.signal.throwIfAborted();
    for (const shard of shards) await shard.save();
    const problems = await checkState(
      shards.map(({ space }) => space),
      { problemsMax, signal: job.signal },
    );
    const mends = problems.flatMap(({ shard, mends: own }) =>
      own.filter((mend) => mend.kind !== "reconnect" && !wouldFree(shards[shard] as NewShard, mend)).map((mend) => ({ shard, mend })),
    );
    if (mends.length === 0 || round === roundsMax) {
      for (const { what, id, message } of problems) report({ kind: "note", reason: `cfs fsck will report: ${what} ${id}: ${message}` });
      return;
    }
    for (const { shard, mend } of mends)
      applyOffline(
        (shards[shard] as NewShard).state,
        mend.kind === "reap" ? { type: "reap", ino: mend.ino } : { type: "mend", items: [mend] },
      );
  }
}
