/**
 * The second look at links: each name of a suspect leads to an inode of its kind, and the inode has
 * as many names as it says. Each shard filters its own records, so only those of suspects travel.
 */
import { inParallel } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { parseDirentKey, parseNumberKey } from "../format/keys.ts";
import { decodeDirent, decodeInode } from "../format/record-format.ts";
import type { KvEntry } from "../kv/ordered-kv.ts";
import { placeMarkOf } from "../operations/mend.ts";
import type { FileKind, Inode } from "../state/records.ts";
import { inodeMend } from "./check-tree.ts";
import type { LinkRun, ProblemMend } from "./check.ts";
import type { FindingList } from "./finding-list.ts";
import { nameCountOf } from "./link-terms.ts";
import type { LinkSuspects } from "./link-terms.ts";
import { sieve } from "./sieve.ts";
import { decodeOr, pagesOf, quietly } from "./stream.ts";

interface Names {
  count: number;
  readonly kind: FileKind;
  /** The directory of the last name seen. */
  parent: InodeNumber;
}

function addName(run: LinkRun, names: Map<number, Names>, entry: KvEntry): void {
  const dirent = decodeOr(quietly, entry, decodeDirent);
  if (dirent === null) return;
  const { parent } = parseDirentKey(entry.key);
  const known = names.get(dirent.ino);
  if (known === undefined) {
    names.set(dirent.ino, { count: 1, kind: dirent.kind, parent });
    return;
  }
  known.count += 1;
  known.parent = parent;
  if (known.kind !== dirent.kind)
    run.report("directory", parent, `two names of inode ${dirent.ino} have different kinds: ${dirent.kind} and ${known.kind}`);
}

function compare(run: LinkRun, inode: Inode, names: Names | undefined): void {
  const count = names?.count ?? 0;
  if (names !== undefined && names.kind !== inode.kind)
    run.report("inode", inode.ino, `is a ${inode.kind}, but its name says ${names.kind}`);
  if (inode.kind !== "directory") {
    if (inode.nlink !== count)
      run.report("inode", inode.ino, `has the link count ${inode.nlink}, but ${count} names`, ...linkMends(inode, count));
    return;
  }
  const expected = nameCountOf(inode);
  if (count !== expected)
    run.report(
      "inode",
      inode.ino,
      `a directory has ${count} names and should have ${expected}`,
      ...(count === 0 ? linkMends(inode, 0) : []),
    );
  if (names !== undefined && names.parent !== inode.parent)
    run.report(
      "inode",
      inode.ino,
      `its parent is ${names.parent}, but its record says ${inode.parent}`,
      ...(count === 1 ? [unchanged(inode), inodeMend(inode.ino, { parent: names.parent })] : []),
    );
}

function unchanged(inode: Inode): ProblemMend {
  return { kind: "ifUnchanged", ino: inode.ino, mark: placeMarkOf(inode) };
}

/** Without a name it gets one, because its bytes may be all that is left. */
function linkMends(inode: Inode, count: number): ProblemMend[] {
  if (count === 0) return [unchanged(inode), { kind: "reconnect", ino: inode.ino }];
  return [unchanged(inode), inodeMend(inode.ino, { nlinkDelta: count - inode.nlink }), { kind: "marks", ino: inode.ino }];
}

/** All nodes work at once, and each on one shard at a time. */
export function onEachNode(runs: readonly LinkRun[], work: (run: LinkRun) => Promise<unknown>): Promise<void> {
  const byNode = Map.groupBy(runs, ({ kv }) => kv.node);
  return inParallel(byNode.values(), byNode.size, (own) => inParallel(own, 1, work));
}

function eachSuspect(
  runs: readonly LinkRun[],
  letter: "D" | "I",
  suspects: LinkSuspects,
  visit: (run: LinkRun, entry: KvEntry) => void,
): Promise<void> {
  return onEachNode(runs, async (run) => {
    for await (const page of pagesOf({ scan: (range) => run.kv.scanSuspects(suspects, range) }, letter))
      for (const entry of page) visit(run, entry);
  });
}

async function compareLinks(runs: readonly LinkRun[], suspects: LinkSuspects, nameless: Set<number>): Promise<void> {
  const [names, sources] = [new Map<number, Names>(), new Set<LinkRun>()];
  await eachSuspect(runs, "D", suspects, (run, entry) => {
    sources.add(run);
    addName(run, names, entry);
  });
  for (const ino of nameless) if (names.has(ino)) nameless.delete(ino);
  const targets = runs.filter(({ shard }) => suspects.targets[shard]);
  await eachSuspect(targets, "I", suspects, (run, entry) => {
    const [ino, inode] = [parseNumberKey(entry.key), decodeOr(quietly, entry, decodeInode)];
    if (inode !== null) compare(run, inode, names.get(ino));
    names.delete(ino);
  });
  if (names.size === 0) return;
  await eachSuspect([...sources], "D", suspects, (run, { key, value }) => {
    const [{ ino }, { parent, name }] = [decodeDirent(value), parseDirentKey(key)];
    const shown = Buffer.from(name, "latin1").toString("utf8");
    if (names.has(ino)) run.report("directory", parent, `the entry "${shown}" leads to inode ${ino}, which does not exist`);
  });
}

/**
 * `runs`: of all shards. `nameless`: numbers in `targets` whose records count no link. Only those
 * stay in it that surely have no name.
 */
export async function lookAtLinks(
  runs: readonly LinkRun[],
  targets: readonly boolean[],
  nameless: Set<number>,
  list: FindingList,
): Promise<void> {
  const groups = await sieve(list.limits.inodesPerPass, (cells) =>
    onEachNode(runs, async ({ kv }) => cells.join(await kv.linkCells({ ...cells.suspects, targets }))),
  );
  for (const suspects of groups) {
    if (suspects.part > 0 && list.isFull) return nameless.clear();
    await compareLinks(runs, { ...suspects, targets }, nameless);
  }
}
