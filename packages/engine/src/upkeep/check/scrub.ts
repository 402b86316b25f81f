/**
 * Scrub: reads and verifies every fragment of every segment, parity too, repairs what is wrong, and
 * names the files concerned. It also compares the replicas of all shards (comparer.ts).
 *
 * Fragments come and go while it runs: one that is wrong counts only if the segment still names
 * that place when it is looked at again. `bytesPerSecondMax` holds it back, so that work in the
 * foreground keeps its drives.
 *
 * Each report has a cursor, from which the scrub goes on in another epoch. It never passes a
 * fragment that could not be read, nor damage that it does not list.
 *
 * A scrub of all drives counts as a pass of the automatic one (scrubber.ts), unless a node was
 * away.
 */
import type { ScrubProgress, ScrubRequest } from "@cfs/api";
import { pause, windowsOf } from "@cfs/core";
import type { Budget, CfsError, Clock, Logger, SegmentId } from "@cfs/core";
import { nameOfMember } from "@cfs/drives";
import type { NamedMember } from "@cfs/drives";
import type { DamagedSegment, Segment, Usage } from "@cfs/namespace";
import { fragmentBlockBytes } from "@cfs/storage";
import type { Damage } from "@cfs/storage";
import type { RepairProblem } from "../repair/repairer.ts";
import { AbsentDrives } from "./absent-drives.ts";
import type { ComparedShards, Comparer } from "./comparer.ts";
import { filesIn, furtherFiles, heldFiles } from "./damaged-files.ts";
import type { CheckedFiles } from "./damaged-files.ts";
import { differenceTexts } from "./replica-verdict.ts";
import { reportWhile } from "./running-report.ts";
import type { ScrubLedger } from "./scrub-ledger.ts";
import { verifyFragment } from "./verify-fragment.ts";

export interface ScrubParts {
  readonly engine: CheckedFiles & {
    readonly overview: { readonly usage: Usage };
    readonly budget: Budget;
    readonly scrubLedger: ScrubLedger;
    readonly comparer: Pick<Comparer, "compareAll">;
  };
  readonly drives: { readonly members: readonly NamedMember[]; noteDamage(damage: Damage): void };
  readonly clock: Clock;
  readonly logger: Logger;
}

/** Fragments that all nodes together read at once. */
const inParallelMax = 256;
/** Damaged fragments that are remembered one by one; past it only their number is. */
const damagedMax = 10_000;
const cursorDamagedMax = 100;
const cursorMs = 500;

interface Damaged extends RepairProblem {
  /** Which drive it was on, and its directory. */
  readonly where: string;
}

class ScrubRun {
  readonly #parts: ScrubParts;
  readonly #request: ScrubRequest;
  /** Index of the only drive to read; null for all. */
  readonly #drive: number | null;
  readonly #damaged: Damaged[] = [];
  readonly #absent = new AbsentDrives();
  #findings: string[] = [];
  #startedMs = 0;
  /** On the wall clock, in the first epoch. A cursor of an older release lacks it. */
  readonly #beganMs: number | undefined;
  #wasNodeAway = false;
  #listedRecordCount = 0;
  #cursor: ScrubRequest["cursor"];
  #compared: ComparedShards = { shardsCompared: 0, shardsIncomplete: 0, differingReplicas: [] };
  bytesChecked = 0;
  bytesTotal = 0;
  fragmentsChecked = 0;
  fragmentsBad = 0;
  fragmentsRepaired = 0;
  /** Part of `fragmentsBad`. */
  fragmentsUnreachable = 0;

  constructor(parts: ScrubParts, request: ScrubRequest, drive: number | null) {
    this.#parts = parts;
    this.#request = request;
    this.#drive = drive;
    this.#cursor = request.cursor;
    this.#beganMs = request.cursor ? (request.cursor.beganMs ?? undefined) : parts.engine.scrubLedger.nowMs;
    const { bytesChecked = 0, fragmentsChecked = 0, damaged = [] } = request.cursor ?? {};
    this.bytesChecked = bytesChecked;
    this.fragmentsChecked = fragmentsChecked;
    this.fragmentsBad = damaged.length;
    this.#damaged.push(...(damaged as readonly Damaged[]));
  }

  report(isDone: boolean): ScrubProgress {
    const { bytesChecked, bytesTotal, fragmentsChecked, fragmentsBad, fragmentsRepaired } = this;
    const findings = this.#findings;
    this.#findings = [];
    return {
      bytesChecked,
      bytesTotal: isDone ? bytesChecked : Math.max(bytesTotal, bytesChecked),
      fragmentsChecked,
      fragmentsBad,
      fragmentsRepaired,
      fragmentsUnreachable: this.fragmentsUnreachable,
      ...this.#compared,
      findings,
      isDone,
      ...(this.#cursor && { cursor: this.#cursor }),
    };
  }

  async run(signal: AbortSignal): Promise<void> {
    const { engine, clock, logger } = this.#parts;
    this.#startedMs = clock.monotonicMs();
    this.bytesTotal = await this.#total();
    // What could not be repaired before is tried again, once.
    await engine.allShards.repairMissing();
    // The queue of repairs has ended with the last epoch.
    for (const { segment, fragment } of this.#damaged)
      if ((await this.#stillWrong(segment, fragment)) !== null) await engine.allShards.repair(segment, fragment);
    const inParallel = Math.min(
      inParallelMax,
      windowsOf(engine.budget, engine.segments.drivesOfNode).scrubFragments * engine.segments.nodeCount,
    );
    const working = new Set<Promise<unknown>>();
    let dueMs = clock.monotonicMs() + cursorMs;
    for await (const segment of engine.allShards.segments(this.#cursor?.segment as SegmentId | undefined, this.#noteDamaged)) {
      for (let fragment = 0; fragment < segment.places.length; fragment++) {
        signal.throwIfAborted();
        if (this.#drive !== null && segment.places[fragment]?.drive !== this.#drive) continue;
        await this.#hold(signal);
        const work: Promise<unknown> = this.#check(segment, fragment).then(() => working.delete(work));
        // One that fails stays in the set, and ends the run.
        work.catch(() => undefined);
        working.add(work);
        if (working.size >= inParallel) await Promise.race(working);
      }
      if (clock.monotonicMs() < dueMs) continue;
      await Promise.all(working);
      this.#advanceCursor(segment.id);
      dueMs = clock.monotonicMs() + cursorMs;
    }
    await Promise.all(working);
    if (this.#drive === null) this.#compared = await engine.comparer.compareAll(this.#request.bytesPerSecondMax, signal);
    // After the comparison: a replica that has lost records must not take their keys from the
    // others.
    const mayMend = this.#drive === null && this.#compared.differingReplicas.length === 0;
    const wrongCount = mayMend ? await engine.allShards.mendLists(signal) : 0;
    if (wrongCount > 0) this.#findings.push(`the lists of segments had wrong entries or sums (${wrongCount}); repaired`);
    await this.#repair(signal);
    this.#findings.push(...differenceTexts(this.#compared.differingReplicas).map(({ text, advice }) => `${text}; ${advice}`));
    if (this.#drive === null && !this.#wasNodeAway && this.#beganMs !== undefined) await engine.scrubLedger.allScrubbed(this.#beganMs);
    logger.info("the scrub has finished", {
      fragments: this.fragmentsChecked,
      bytes: this.bytesChecked,
      bad: this.fragmentsBad,
      repaired: this.fragmentsRepaired,
      unreachable: this.fragmentsUnreachable,
    });
  }

  /** It counts as one wrong fragment, so that no command of any release calls the scrub clean. */
  readonly #noteDamaged = ({ damage }: DamagedSegment): void => {
    this.fragmentsChecked++;
    this.fragmentsBad++;
    if (this.#listedRecordCount >= damagedMax) return;
    this.#listedRecordCount++;
    this.#findings.push(`${damage}; cfs fsck names its files`);
  };

  #advanceCursor(segment: SegmentId): void {
    const { bytesChecked, fragmentsChecked, fragmentsBad } = this;
    const began = this.#beganMs === undefined ? {} : { beganMs: this.#beganMs };
    if (fragmentsBad === this.#damaged.length && fragmentsBad <= cursorDamagedMax)
      this.#cursor = { segment, bytesChecked, fragmentsChecked, damaged: [...this.#damaged], ...began };
  }

  async #total(): Promise<number> {
    const { engine } = this.#parts;
    if (this.#drive === null) return engine.overview.usage.fragmentBytes;
    const averageBytes = Math.ceil(engine.overview.usage.fragmentBytes / Math.max(1, this.#parts.drives.members.length));
    return (await engine.allShards.bytesOn(this.#drive)) ?? averageBytes;
  }

  /** Waits as long as more was read than the rate allows. */
  async #hold(signal: AbortSignal): Promise<void> {
    const { bytesPerSecondMax, cursor } = this.#request;
    if (bytesPerSecondMax === 0) return;
    const { clock } = this.#parts;
    for (;;) {
      const aheadMs =
        ((this.bytesChecked - (cursor?.bytesChecked ?? 0)) * 1000) / bytesPerSecondMax - (clock.monotonicMs() - this.#startedMs);
      if (aheadMs <= 0 || signal.aborted) return;
      await pause(clock, Math.min(aheadMs, 500));
    }
  }

  async #check(segment: Segment, fragment: number): Promise<void> {
    const reason = await verifyFragment(this.#parts.engine, segment, fragment);
    this.fragmentsChecked++;
    this.bytesChecked += segment.fragmentBytes + fragmentBlockBytes;
    if (reason === null) return;
    this.fragmentsBad++;
    const drive = segment.places[fragment]?.drive ?? -1;
    const isAway = reason.code === "UNREACHABLE";
    this.#wasNodeAway ||= isAway;
    if (isAway) this.fragmentsUnreachable++;
    else await this.#parts.engine.allShards.repair(segment.id, fragment);
    if (isAway || reason.code === "NO_DEVICE") return this.#absent.add({ segment: segment.id, fragment, drive, isAway });
    this.#parts.drives.noteDamage({ segment, fragment, reason });
    if (this.#damaged.length >= damagedMax) return;
    this.#damaged.push({ segment: segment.id, fragment, where: this.#nameOf(drive), reason: reason.text });
  }

  #nameOf(drive: number): string {
    return nameOfMember(this.#parts.drives.members, drive);
  }

  /**
   * Waits for the repairs, says of each fragment whether it is right now, and which files lie
   * there.
   */
  async #repair(signal: AbortSignal): Promise<void> {
    const { engine } = this.#parts;
    if (this.fragmentsBad === 0) return;
    const problems = await engine.allShards.repaired();
    await this.#lookAgain(signal);
    const files = await filesIn(
      engine,
      this.#damaged.map(({ segment }) => segment),
      signal,
    );
    const unrepaired: SegmentId[] = [];
    for (const { segment: id, fragment, where, reason } of this.#damaged) {
      const still = await this.#stillWrong(id, fragment);
      if (still === null) this.fragmentsRepaired++;
      else unrepaired.push(id);
      const problem = problems.find((one) => one.segment === id && one.fragment === fragment);
      const result = still === null ? "repaired" : `not repaired (${problem?.reason ?? still.text})`;
      this.#findings.push(`fragment ${fragment} of segment ${id} on ${where}: ${reason}; ${result}${heldFiles(files.get(id))}`);
    }
    this.#findings.push(...furtherFiles(unrepaired, files));
    const missingCount = this.#absent.fragments.filter(({ isAway }) => !isAway).length;
    const more = this.fragmentsBad - this.fragmentsUnreachable - this.#damaged.length - missingCount - this.#listedRecordCount;
    if (more > 0) this.#findings.push(`${more} more wrong fragments are not listed; run the scrub again`);
  }

  async #stillWrong(id: SegmentId, fragment: number): Promise<CfsError | null> {
    const segment = await this.#parts.engine.allShards.segment(id);
    return segment === null || fragment >= segment.places.length ? null : verifyFragment(this.#parts.engine, segment, fragment);
  }

  /**
   * What lay on drives that are not there: how much of it is on others now, a line for each drive.
   */
  async #lookAgain(signal: AbortSignal): Promise<void> {
    for (const absent of this.#absent.fragments) {
      signal.throwIfAborted();
      if ((await this.#stillWrong(absent.segment, absent.fragment)) !== null) continue;
      this.#absent.noteRepaired(absent);
      if (absent.isAway) {
        // It is checked now, and nothing says that it was ever wrong.
        this.fragmentsUnreachable--;
        this.fragmentsBad--;
      } else this.fragmentsRepaired++;
    }
    this.#findings.push(...this.#absent.lines((drive) => this.#nameOf(drive)));
  }
}

export function scrub(
  parts: ScrubParts,
  request: ScrubRequest,
  drive: number | null,
  signal: AbortSignal,
): AsyncGenerator<ScrubProgress, void, void> {
  const run = new ScrubRun(parts, request, drive);
  return reportWhile(
    parts.clock,
    signal,
    (both) => run.run(both),
    (isDone) => run.report(isDone),
  );
}
