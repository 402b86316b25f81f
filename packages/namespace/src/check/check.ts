/**
 * Recounts the states of all shards from scratch and lists what does not add up: the heart of fsck, and the oracle of the tests.
 *
 * It reads records through the key-value store alone, shares no counting code with the state machine, and changes nothing. The store
 * must be quiet: everything dirty written, no command applied meanwhile. Several shards must be of one moment without transactions.
 * Memory is flat: records are streamed in key order, and what needs random access (links, references) is counted in as many passes
 * as keep the tables within their limits. Time grows with records × passes.
 */
import { assert } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { checkDerived } from "../derived/check-derived.ts";
import { superblockKey, usageKey } from "../format/keys.ts";
import { decodeSuperblock, decodeUsage, emptyUsage } from "../format/system-format.ts";
import type { KvKey, KvReader } from "../kv/ordered-kv.ts";
import type { MendItem } from "../operations/mend.ts";
import type { Superblock, Usage } from "../state/records.ts";
import { checkContent } from "./check-content.ts";
import { checkDedupe } from "./check-dedupe.ts";
import { checkKeep } from "./check-keep.ts";
import { checkLinks, checkRooted } from "./check-links.ts";
import { checkQuotas } from "./check-quotas.ts";
import { checkSegments } from "./check-segments.ts";
import { checkSessions } from "./check-sessions.ts";
import { checkTransactions } from "./check-transactions.ts";
import { checkTrash } from "./check-trash.ts";
import { checkTree } from "./check-tree.ts";
import { checkSnapshots, checkVersions } from "./check-versions.ts";
import { decodeOr } from "./stream.ts";

export interface Problem {
  /** Where it was found, and where `mends` belong. */
  readonly shard: number;
  /** The kind of thing that is wrong: inode, directory, region, segment, logRun, orphan, zombie, session, usage, superblock, record, version, snapshot, trash, quota. */
  readonly what: string;
  /** Which one: a number as text, or empty. */
  readonly id: string;
  readonly message: string;
  /** What puts it right, as far as that can be proved; empty where only a person can know. */
  readonly mends: readonly ProblemMend[];
}

/** An item for the `mend` command, or `reap`, which is a command of its own. */
export type ProblemMend = MendItem | { readonly kind: "reap"; readonly ino: InodeNumber };

export interface CheckLimits {
  /** Inodes whose links are counted in one pass, about 100 bytes each; 25 MiB by default. */
  readonly inodesPerPass: number;
  /** Chunks whose references are counted in one pass, about 100 bytes each with their records; 40 MiB by default. */
  readonly chunksPerPass: number;
  /** Problems listed at most; more of them are counted by one last line. */
  readonly problemsMax: number;
}

export const checkDefaults: CheckLimits = { inodesPerPass: 250_000, chunksPerPass: 400_000, problemsMax: 1000 };

/** What the passes of one shard share. */
export interface CheckRun {
  readonly kv: KvReader;

  readonly limits: CheckLimits;
  readonly superblock: Superblock;
  /** Sums as recounted. */
  readonly usage: Usage;
  /** Live bytes of segments as their own records say: what the sum over them must agree with once these are right. */
  noted: { segmentLiveBytes: number };
  /**
   * Inodes that entries lead to and that do not exist: what is left of them is not taken for garbage. Bounded by `problemsMax`, and
   * shared by all shards.
   */
  readonly missing: Set<number>;
  report(what: string, id: string | number, message: string, ...mends: readonly ProblemMend[]): void;
}

/** The records of a shard, which may be on another node. */
export interface ShardReader extends Pick<KvReader, "scan"> {
  get(key: KvKey): Uint8Array | null | Promise<Uint8Array | null>;
}

/** What the passes over all shards know of one. */
export interface LinkRun extends Pick<CheckRun, "limits" | "missing" | "report"> {
  readonly kv: ShardReader;
  /** All shards of the file system, this one too, by number. */
  readonly shards: readonly ShardReader[];
}

export interface Findings {
  readonly problems: Problem[];
  unlistedCount: number;
}

/** The passes that need only one shard run where that shard is. */
export interface CheckedShard extends ShardReader {
  /** `inodeCount` is null when the superblock is wrong. */
  checkTree(): Promise<Findings & { readonly inodeCount: number | null }>;
  checkRest(missing: readonly number[]): Promise<Findings>;
}

function note(findings: Findings, problem: Problem, { problemsMax }: CheckLimits): void {
  if (findings.problems.length < problemsMax) findings.problems.push(problem);
  else findings.unlistedCount++;
}

function reporter(findings: Findings, shard: number, limits: CheckLimits): CheckRun["report"] {
  return (what, id, message, ...mends) => note(findings, { shard, what, id: String(id), message, mends }, limits);
}

export function checkedShard(kv: KvReader, shard: number, shardCount: number, limits: CheckLimits = checkDefaults): CheckedShard {
  let begun: CheckRun | null = null;
  return {
    get: (key) => kv.get(key),
    scan: (range) => kv.scan(range),
    async checkTree() {
      const findings: Findings = { problems: [], unlistedCount: 0 };
      const report = reporter(findings, shard, limits);
      const superblock = readSuperblock(kv, shard, shardCount, report);
      if (superblock === null) return { ...findings, inodeCount: null };
      begun = { kv, limits, superblock, usage: emptyUsage(), noted: { segmentLiveBytes: 0 }, missing: new Set(), report };
      await checkTree(begun);
      return { ...findings, inodeCount: begun.usage.inodes };
    },
    async checkRest(missing) {
      assert(begun !== null, "the tree is checked first");
      const findings: Findings = { problems: [], unlistedCount: 0 };
      const run = { ...begun, missing: new Set(missing), report: reporter(findings, shard, limits) };
      await checkContent(run);
      await checkSegments(run);
      for await (const page of checkDerived(kv)) for (const { message, mend } of page) run.report("lists", shard, message, mend);
      await checkVersions(run);
      await checkDedupe(run);
      await checkTrash(run);
      await checkKeep(run);
      await checkQuotas(run);
      await checkSessions(run);
      checkTransactions(run);
      checkUsage(run);
      return findings;
    },
  };
}

/** `shards`: all of the file system, by number. */
export function checkState(shards: readonly KvReader[], limits: Partial<CheckLimits> = {}): Promise<Problem[]> {
  const all = { ...checkDefaults, ...limits };
  return checkShards(
    shards.map((kv, shard) => checkedShard(kv, shard, shards.length, all)),
    all,
  );
}

/** The steps that have found no problem. Each step is a proof by itself, at any one moment. */
export interface CheckCursor {
  /** 0 until the inodes are counted. */
  linkPassCount: number;
  linkPassesDone: number;
  shardsDone: number;
}

/** As `checkState`, for shards on several nodes. It begins at `cursor`, and moves it on. */
export async function checkShards(
  shards: readonly CheckedShard[],
  limits: CheckLimits = checkDefaults,
  cursor: CheckCursor = { linkPassCount: 0, linkPassesDone: 0, shardsDone: 0 },
): Promise<Problem[]> {
  const all: Findings = { problems: [], unlistedCount: 0 };
  const add = ({ problems, unlistedCount }: Findings): void => {
    for (const problem of problems) note(all, problem, limits);
    all.unlistedCount += unlistedCount;
  };
  let inodeCount = 0;
  const unusable: Problem[] = [];
  for (const shard of shards.slice(cursor.shardsDone)) {
    const found = await shard.checkTree();
    if (found.inodeCount === null) unusable.push(...found.problems);
    else inodeCount += found.inodeCount;
    add(found);
  }
  if (unusable.length > 0) return unusable;
  const missing = new Set<number>();
  const runs = shards.map((kv, shard) => ({ kv, shards, limits, missing, report: reporter(all, shard, limits) }));
  cursor.linkPassCount ||= Math.max(1, Math.ceil(inodeCount / limits.inodesPerPass));
  for (let pass = cursor.linkPassesDone; pass < cursor.linkPassCount; pass++) {
    await checkLinks(runs, pass, cursor.linkPassCount);
    if (all.problems.length === 0) cursor.linkPassesDone++;
  }
  await checkSnapshots(runs);
  for (const run of runs.slice(cursor.shardsDone)) {
    await checkRooted(run);
    add(await run.kv.checkRest([...missing]));
    if (all.problems.length === 0) cursor.shardsDone++;
  }
  const { problems, unlistedCount } = all;
  if (unlistedCount > 0)
    problems.push({ shard: 0, what: "check", id: "", message: `${unlistedCount} more problems are not listed`, mends: [] });
  return problems;
}

function readSuperblock(kv: KvReader, shard: number, shardCount: number, report: CheckRun["report"]): Superblock | null {
  const bytes = kv.get(superblockKey);
  if (bytes === null) {
    report("superblock", "", "it does not exist: the file system was never created");
    return null;
  }
  const superblock = decodeSuperblock(bytes);
  if (superblock.shard === shard && superblock.shardCount === shardCount) return superblock;
  report("superblock", "", `shard ${shard} of ${shardCount} says that it is shard ${superblock.shard} of ${superblock.shardCount}`);
  return null;
}

function checkUsage(run: CheckRun): void {
  const bytes = run.kv.get(usageKey);
  const stored = bytes === null ? emptyUsage() : decodeOr(run, { key: usageKey, value: bytes }, decodeUsage);
  if (stored === null) return;
  for (const name of Object.keys(run.usage) as (keyof Usage)[]) {
    if (stored[name] === run.usage[name]) continue;
    const right = name === "segmentLiveBytes" ? run.noted.segmentLiveBytes : run.usage[name];
    run.report("usage", name, `the sum is ${stored[name]}, but a recount gives ${run.usage[name]}`, {
      kind: "usage",
      name,
      delta: right - stored[name],
    });
  }
}
