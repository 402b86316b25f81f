/**
 * The composition root of `cfs salvage`: copies all that drives still have into a directory
 * (docs/adr/0064-rescue.md). It uses no server and no network, and never writes to a drive.
 */
import { isFromBucket, isLocal, listSnapshots, nameError, parseTrashEntryKey } from "@cfs/namespace";
import type { KeySource } from "@cfs/storage";
import { beginPhase, recordPages } from "@cfs/tier/recovery";
import type { Job } from "@cfs/tier/recovery";
import type { Finding, FindingCounts } from "../remains/finding.ts";
import { NodeRemains } from "../remains/node-remains.ts";
import { pastDamage, shownPath, TreeRemains } from "../remains/tree-remains.ts";
import { recoverLoosePieces } from "./loose-pieces.ts";
import { findDrives, Source } from "./source.ts";
import { aside, Target, workFolder } from "./target.ts";
import { TreeCopy } from "./tree-copy.ts";
import type { CopyParts } from "./tree-copy.ts";

export { newProgress } from "@cfs/tier/recovery";
export type { Finding, FindingCounts } from "../remains/finding.ts";

export interface SalvageOptions {
  /** Absolute, like `to`. Drives of any nodes of one cluster. */
  readonly data: readonly string[];
  readonly to: string;
  readonly driveKey?: KeySource | undefined;
  /** Also copies snapshots and the trash. */
  readonly hasSnapshots: boolean;
  /** Reads the journal and state that the last repair has replaced, where a drive has them. */
  readonly isBeforeRepair: boolean;
  readonly onFinding: (finding: Finding) => void;
}

export interface SalvageReport {
  readonly clusterId: string | null;
  /** All that the drives describe is in its place. */
  readonly isComplete: boolean;
  /** It has kept the whole files of a run that had not ended. The figures include them. */
  readonly isResumed: boolean;
  /** Of whole files. */
  readonly fileCount: number;
  readonly dataBytes: number;
  readonly counts: FindingCounts;
  readonly shardsWithoutState: readonly number[];
  /** The file with all findings. */
  readonly report: string;
}

export async function salvage(options: SalvageOptions, job: Job): Promise<SalvageReport> {
  const { data, to, driveKey, hasSnapshots, isBeforeRepair, onFinding } = options;
  const drives = await findDrives(data, driveKey, isBeforeRepair);
  await using target = await Target.create(to, data, onFinding);
  await using stack = new AsyncDisposableStack();
  const earlyNotes: string[] = [];
  let note = (reason: string): void => void earlyNotes.push(reason);
  const nodes: NodeRemains[] = [];
  beginPhase(
    job,
    "journal",
    drives.reduce((sum, { journalBytes }) => sum + journalBytes, 0),
  );
  for (const own of Map.groupBy(drives, ({ identity, path }) => identity?.nodeId ?? path).values()) {
    job.signal.throwIfAborted();
    nodes.push(stack.use(await NodeRemains.open(own, `${target.path}/${workFolder}/node-${nodes.length}`, (reason) => note(reason))));
    for (const { journalBytes } of own) job.progress.doneBytes += journalBytes;
  }
  const source = new Source(drives, nodes);
  const shards = source.replicas.map((replica) => [replica?.facts.term, replica?.facts.index]);
  await target.begin({ of: source.clusterId ?? data.toSorted(), shards, outdatedCount: source.outdated.size, hasSnapshots });
  note = (reason) => target.report({ kind: "note", reason });
  for (const reason of earlyNotes) note(reason);
  const parts = { source, target, job, whole: { fileCount: 0, dataBytes: 0 } };
  const shardsWithoutState = [...source.states.keys()].filter((shard) => source.lacksState(shard));
  if (shardsWithoutState.length > 0)
    note(
      `${shardsWithoutState.length} of ${source.states.length} shards lack a current state, so names and small files are missing without a trace`,
    );
  noteServers(source, note);
  await copyLiveTree(parts);
  if (hasSnapshots) await copyHistory(parts);
  const hasDamage = nodes.some((node) => node.hasDamagedState);
  if (shardsWithoutState.length > 0 || hasDamage) await recoverLoosePieces(parts, (shard) => hasDamage || source.lacksState(shard));
  for (const { path, identity, failure } of drives) {
    if (identity === null) note(`${path} has no sound identity.json; if the drive is encrypted, it needs a copy of that file`);
    if (failure !== null) note(`${path} could not be read everywhere: ${failure}`);
  }
  const { counts, isResumed } = target;
  const isComplete =
    counts.incomplete + counts.lost + counts.nameless + counts.attributes + shardsWithoutState.length === 0 &&
    nodes.every(({ hasLoss }) => !hasLoss);
  return { clusterId: source.clusterId, isComplete, isResumed, ...parts.whole, counts, shardsWithoutState, report: await target.finish() };
}

/** Names the servers whose changes the copy may lack without a trace. */
function noteServers({ states, drives }: Source, note: (reason: string) => void): void {
  const nodes = states[0]?.superblock()?.nodes ?? [];
  const here = new Set<string | undefined>(drives.map(({ identity }) => identity?.nodeId));
  const absent = nodes.flatMap(({ id, state, number }) => (state !== "removed" && !here.has(id) ? number : []));
  const removed = nodes.flatMap(({ id, state, number }) => (state === "removed" && here.has(id) ? number : []));
  if (absent.length > 0) note(`these servers have no drive here, and may have had later changes: ${absent.join(", ")}`);
  if (removed.length > 0)
    note(
      `these servers were removed: ${removed.join(", ")}; for changes that only they had, use --before-repair or name only their drives`,
    );
}

/** Leaves room for the number within 255 bytes. */
function numbered(folder: string, ino: number, name = ""): string {
  return `/${aside}/${folder}/${ino}${name === "" ? "" : "-"}${name.slice(-200).replaceAll(/[/\0]/g, "_")}`;
}

async function copyLiveTree(parts: CopyParts): Promise<void> {
  const { source, target, job } = parts;
  const tree = new TreeRemains(source.states);
  const copy = new TreeCopy(parts, tree);
  await pastDamage(copy, "the sums", async () =>
    beginPhase(
      job,
      "files",
      source.states.reduce((sum, state) => sum + (state?.usage().allocatedBytes ?? 0), 0),
    ),
  );
  await tree.walk(copy);
  await tree.walkNameless(copy, (inode) => {
    const path = numbered("nameless", inode.ino, inode.home?.name);
    if (!isFromBucket(inode) || isLocal(inode))
      target.report({ kind: "nameless", path: shownPath(path), reason: "its place in the tree is lost" });
    return path;
  });
}

async function copyHistory(parts: CopyParts): Promise<void> {
  const { states, replicas } = parts.source;
  const now = new TreeRemains(states);
  const copy = new TreeCopy(parts, now);
  beginPhase(parts.job, "snapshots", 0);
  await pastDamage(copy, "the snapshots", async () => {
    for (const { name, cut, root } of states[0] === undefined ? [] : await listSnapshots(states[0])) {
      const tree = new TreeRemains(states, cut);
      await tree.walk(new TreeCopy(parts, tree), root, `/${aside}/snapshots/${nameError(name) === null ? name : cut}`);
    }
  });
  for (const { machine } of replicas.filter((replica) => replica !== undefined)) {
    await pastDamage(copy, "the trash", async () => {
      for await (const page of recordPages(machine.space, "u")) {
        for (const { ino, name, timeUs } of page.map(({ key }) => parseTrashEntryKey(key))) {
          const inode = now.inode(ino);
          if (inode?.kind === "file" && inode.nlink === 0)
            await now.walk(copy, ino, numbered("trash", ino, `${timeUs}-${name.slice(-180)}`));
        }
      }
    });
  }
}
