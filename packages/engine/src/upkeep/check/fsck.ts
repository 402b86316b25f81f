/**
 * fsck: proves that the namespace, its extents, reference counts and sums agree with each other,
 * and that every fragment is where it should be.
 *
 * The namespace of all shards is recounted on snapshots, so mounts go on meanwhile. Fragments are
 * looked at in the living state: one that is wrong counts only if the segment still names that
 * place. Of a fragment it reads the header, and all bytes if a repair of it has failed.
 * Reads only; `repair` rebuilds fragments and mends what the check can prove (fsck-mend.ts),
 * everything else is only told, with the names of the files concerned.
 *
 * The cursor stops at the first problem. So a check that goes on from it finds all problems itself.
 */
import type { FsckCursor, FsckProgress, FsckRequest } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Logger, SegmentId } from "@cfs/core";
import { nameOfMember } from "@cfs/drives";
import type { NamedMember } from "@cfs/drives";
import { checkShards } from "@cfs/namespace";
import type { Problem, Segment, Usage } from "@cfs/namespace";
import type { RepairProblem } from "../repair/repairer.ts";
import { AbsentDrives } from "./absent-drives.ts";
import { filesIn, heldFiles, pathsNow } from "./damaged-files.ts";
import type { CheckedFiles } from "./damaged-files.ts";
import { mendProblems } from "./fsck-mend.ts";
import { inodesMax } from "../../shards/views/paths.ts";
import { reportWhile } from "./running-report.ts";
import { SnapshotPaths } from "./snapshot-paths.ts";

export interface FsckParts {
  readonly engine: CheckedFiles & {
    readonly overview: {
      readonly usage: Usage;
      readonly counts: { readonly recordsRead: number };
      readonly summaries: readonly { readonly problems: readonly RepairProblem[] }[];
    };
  };
  readonly drives: { readonly members: readonly NamedMember[] };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Some things only show once others are right. */
const mendPassesMax = 3;
const inParallel = 16;
/** Findings that are told one by one. */
const findingsMax = 1_000;

interface Missing {
  readonly segment: SegmentId;
  readonly fragment: number;
}

type Cursor = { -readonly [Name in keyof FsckCursor]: number };

const beginning: FsckCursor = { linkPassCount: 0, linkPassesDone: 0, shardsDone: 0, segment: 0, segmentsDone: 0 };

class FsckRun {
  readonly #parts: FsckParts;
  readonly #isRepair: boolean;
  readonly #cursor: Cursor;
  readonly #missing: Missing[] = [];
  readonly #absent = new AbsentDrives();
  /** Of this run, until the files that lie there are known. */
  readonly #wrongFragments: { readonly segment: SegmentId; readonly finding: string }[] = [];
  /** "SEGMENT/FRAGMENT" of those that the repairers have given up. */
  readonly #unrepaired = new Set<string>();
  #findings: string[] = [];
  #phase = "namespace";
  #itemsChecked = 0;
  #itemsTotal = 0;
  /** The records that all nodes had read when the recount began; null while none runs. */
  #readBefore: number | null = null;
  #found = 0;
  #listed = 0;
  #repaired = 0;

  constructor(parts: FsckParts, { repair, cursor }: FsckRequest) {
    this.#parts = parts;
    this.#isRepair = repair;
    this.#cursor = { ...(cursor ?? beginning) };
  }

  report(isDone: boolean): FsckProgress {
    const findings = this.#findings;
    this.#findings = [];
    return {
      phase: this.#phase,
      itemsChecked: this.#readBefore === null ? this.#itemsChecked : this.#parts.engine.overview.counts.recordsRead - this.#readBefore,
      itemsTotal: this.#itemsTotal,
      problemsFound: this.#found,
      problemsRepaired: this.#repaired,
      findings,
      isDone,
      cursor: { ...this.#cursor },
    };
  }

  #tell(finding: string): void {
    this.#found++;
    if (this.#isListed()) this.#findings.push(finding);
  }

  /**
   * Takes a place among the findings that are told one by one; says once that there are no more.
   */
  #isListed(): boolean {
    this.#listed++;
    if (this.#listed === findingsMax + 1) this.#findings.push("there are more problems, which are counted but not listed");
    return this.#listed <= findingsMax;
  }

  async run(signal: AbortSignal): Promise<void> {
    const isWhole = this.#cursor.linkPassesDone + this.#cursor.shardsDone === 0;
    let problems = await this.#checkNamespace(signal, this.#cursor);
    if (problems.length === 0 && isWhole) await this.#parts.engine.allShards.forgetDamage();
    // What is garbage depends on the names in all shards, so a repair needs all at one moment.
    if (problems.length > 0 && !isWhole && this.#isRepair) problems = await this.#checkNamespace(signal);
    for (const line of await this.#described(problems, signal)) this.#tell(line);
    await this.#checkFragments(signal);
    if (this.#isRepair) {
      await this.#mendNamespace(problems, signal);
      await this.#repair(signal);
    }
    this.#parts.logger.info("the check of the file system has finished", { problems: this.#found, repaired: this.#repaired });
  }

  async #checkNamespace(signal: AbortSignal, cursor?: Cursor): Promise<Problem[]> {
    const { inspection, overview } = this.#parts.engine;
    this.#readBefore = overview.counts.recordsRead;
    try {
      return await inspection.with(signal, (shards) => checkShards(shards, undefined, cursor));
    } finally {
      this.#readBefore = null;
    }
  }

  /** One line for each, with the path of the file or directory where it has one. */
  async #described(problems: readonly Problem[], signal: AbortSignal): Promise<string[]> {
    const wanted = new Set<InodeNumber>();
    for (const problem of problems) if (wanted.size < inodesMax) inodeOf(problem).forEach((ino) => wanted.add(ino));
    const paths = await pathsNow(this.#parts.engine.inspection, wanted, signal);
    const { views, snapshots } = this.#parts.engine;
    const unnamed = [...wanted].filter((ino) => !paths.has(ino));
    const inSnapshots = new SnapshotPaths(views, unnamed.length > 0 ? await snapshots.listIfSound() : [], signal);
    for (const ino of unnamed) {
      const path = await inSnapshots.of(ino);
      if (path !== null) paths.set(ino, path);
    }
    return problems.map((problem) => {
      const { what, id, message } = problem;
      const path = inodeOf(problem).map((ino) => paths.get(ino))[0];
      return `${what}${id === "" ? "" : ` ${id}`}${path === undefined ? "" : ` (${path})`}: ${message}`;
    });
  }

  /**
   * Mends, counts again, and mends what only shows once the first is right; what is still wrong
   * then is left for people.
   */
  async #mendNamespace(problems: readonly Problem[], signal: AbortSignal): Promise<void> {
    const known = new Set(problems.map(keyOf));
    let wrong = problems;
    for (let pass = 0; pass < mendPassesMax && wrong.some(({ mends }) => mends.length > 0); pass++) {
      this.#phase = "mending";
      this.#itemsChecked = 0;
      await mendProblems(this.#parts.engine.allShards, wrong, signal);
      wrong = await this.#checkNamespace(signal);
      const added = wrong.filter((problem) => !known.has(keyOf(problem)));
      for (const line of await this.#described(added, signal)) this.#tell(line);
      for (const problem of added) known.add(keyOf(problem));
    }
    if (wrong.length === 0) await this.#parts.engine.allShards.forgetDamage();
    const still = new Set(wrong.map(keyOf));
    for (const key of known) if (!still.has(key)) this.#repaired++;
  }

  async #checkFragments(signal: AbortSignal): Promise<void> {
    const { engine } = this.#parts;
    this.#phase = "fragments";
    this.#itemsChecked = this.#cursor.segmentsDone;
    this.#itemsTotal = engine.overview.usage.segments;
    for (const { problems } of engine.overview.summaries)
      for (const { segment, fragment } of problems) this.#unrepaired.add(`${segment}/${fragment}`);
    // In their order, each with the cursor in front of its segment.
    const working = new Map<Promise<unknown>, Pick<Cursor, "segment" | "segmentsDone">>();
    let reached = { segment: this.#cursor.segment, segmentsDone: this.#cursor.segmentsDone };
    for await (const segment of engine.allShards.segments(reached.segment as SegmentId)) {
      signal.throwIfAborted();
      const work: Promise<unknown> = this.#checkSegment(segment).then(() => working.delete(work));
      // One that fails stays in the set, and ends the run.
      work.catch(() => undefined);
      working.set(work, reached);
      reached = { segment: segment.id, segmentsDone: reached.segmentsDone + 1 };
      if (this.#found === 0) Object.assign(this.#cursor, working.values().next().value);
      if (working.size >= inParallel) await Promise.race(working.keys());
    }
    await Promise.all(working.keys());
    await this.#nameFiles(signal);
    this.#findings.push(...this.#absent.lines((drive) => this.#nameOf(drive)));
  }

  /** Tells of the wrong fragments, each with the files that lie there. */
  async #nameFiles(signal: AbortSignal): Promise<void> {
    const { engine } = this.#parts;
    const files = await filesIn(
      engine,
      this.#wrongFragments.map(({ segment }) => segment),
      signal,
    );
    for (const { segment, finding } of this.#wrongFragments) this.#findings.push(`${finding}${heldFiles(files.get(segment))}`);
    this.#wrongFragments.length = 0;
  }

  #nameOf(drive: number): string {
    return nameOfMember(this.#parts.drives.members, drive);
  }

  async #checkSegment(segment: Segment): Promise<void> {
    for (const [fragment, { drive }] of segment.places.entries()) {
      const wrong = await this.#wrong(segment, fragment);
      if (wrong === null) continue;
      this.#found++;
      const isAway = wrong.code === "UNREACHABLE";
      if (isAway || wrong.code === "NO_DEVICE") this.#absent.add({ segment: segment.id, fragment, drive, isAway });
      else if (this.#isListed()) {
        const finding = `fragment ${fragment} of segment ${segment.id} on ${this.#nameOf(drive)}: ${wrong.text}`;
        this.#wrongFragments.push({ segment: segment.id, finding });
      }
      if (!isAway) this.#missing.push({ segment: segment.id, fragment });
    }
    this.#itemsChecked++;
  }

  /** Why the fragment is wrong; null when it is right or no longer wanted. */
  async #wrong(segment: Segment, fragment: number): Promise<CfsError | null> {
    const { allShards, segments } = this.#parts.engine;
    try {
      if (this.#unrepaired.has(`${segment.id}/${fragment}`)) await segments.checkFragment(segment, fragment);
      else await segments.checkHeader(segment, fragment);
      const first = segment.places.findIndex(({ drive }) => drive === segment.places[fragment]?.drive);
      return first === fragment ? null : new CfsError("CORRUPT", `it is on the same drive as fragment ${first}`);
    } catch (reason) {
      const now = await allShards.segment(segment.id);
      if (now === null || now.liveBytes === 0) return null;
      if (JSON.stringify(now.places[fragment]) !== JSON.stringify(segment.places[fragment])) return null;
      return CfsError.from(reason);
    }
  }

  async #repair(signal: AbortSignal): Promise<void> {
    const { engine } = this.#parts;
    this.#phase = "repair";
    this.#itemsChecked = 0;
    this.#itemsTotal = this.#missing.length;
    if (this.#missing.length === 0) return;
    await engine.allShards.repairMissing();
    for (const { segment, fragment } of this.#missing) await engine.allShards.repair(segment, fragment);
    await engine.allShards.repaired();
    for (const { segment: id, fragment } of this.#missing) {
      signal.throwIfAborted();
      const segment = await engine.allShards.segment(id);
      if (segment === null || (await this.#wrong(segment, fragment)) === null) this.#repaired++;
      this.#itemsChecked++;
    }
  }
}

/** The message is left out: its numbers change while the file system is in use. */
function keyOf({ shard, what, id, message }: Problem): string {
  return `${shard} ${what} ${id} ${message.replaceAll(/\d+/g, "")}`;
}

function inodeOf({ what, id }: Problem): InodeNumber[] {
  if (what === "version") return [Number.parseInt(id.slice("E/".length), 10) as InodeNumber];
  if (what !== "inode" && what !== "directory" && what !== "region") return [];
  return [Number.parseInt(id, 10) as InodeNumber];
}

export function fsck(parts: FsckParts, request: FsckRequest, signal: AbortSignal): AsyncGenerator<FsckProgress, void, void> {
  const run = new FsckRun(parts, request);
  return reportWhile(
    parts.clock,
    signal,
    (both) => run.run(both),
    (isDone) => run.report(isDone),
  );
}
