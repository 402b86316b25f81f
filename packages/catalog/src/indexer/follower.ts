/**
 * Builds the index, and keeps it current.
 *
 * A build takes a position in the feed, and then reads all shards while they change. The events
 * behind that position correct what it has read: the last event of a name says what the name leads
 * to, and each inode that an event names is read again. So an event that comes twice does no harm.
 */
import { BackOff, CfsError, slicesOf, waitAtMost, wallMs } from "@cfs/core";
import type { Clock, InodeNumber, Name } from "@cfs/core";
import type { FeedEvent } from "@cfs/namespace";
import { firstReport, pageRecords } from "../protocol.ts";
import type { Names, Page, Report, Source } from "../protocol.ts";
import type { Database } from "./database.ts";
import { Tables } from "./tables.ts";
import type { Mark } from "./tables.ts";

export interface FollowerParts {
  readonly database: Database;
  readonly source: Source;
  readonly nodeId: string;
  readonly clock: Clock;
  readonly onReport: (report: Report) => void;
}

/** A round takes about so many events, which bounds its memory. */
const roundEventsMax = 32_768;
const restMs = 2_000;
const hurriedRestMs = 20;
const [retryMs, retryMaxMs] = [1_000, 60_000];
const reportMs = 200;
/** A round reads so many files again, to find data that has moved. */
const revisitsMax = 4_096;
const revisitRestMs = { unpacked: 10_000, all: 900_000 } as const;
const publishRestMs = 60_000;
/** The Parquet file takes a fiftieth of the time at most. */
const publishIdleTimes = 50;

/** What the events of one round come to. */
class Round {
  readonly inos = new Set<InodeNumber>();
  readonly #names = new Map<string, readonly [parent: number, name: Name, ino: number]>();
  eventCount = 0;
  hasDirectories = false;
  /** It ends a pass over all files that took several rounds. A shorter one is simply repeated. */
  endsRevisit = false;

  add({ kind, ino, type, directory, name, fromDirectory, fromName, isExchange, replacedIno }: FeedEvent): void {
    this.eventCount++;
    this.inos.add(ino);
    if (kind !== "created" && kind !== "linked" && kind !== "renamed" && kind !== "deleted") return;
    this.hasDirectories ||= type === "directory" || isExchange;
    if (kind === "renamed") this.#set(fromDirectory, fromName, isExchange ? replacedIno : 0);
    this.#set(directory, name, kind === "deleted" ? 0 : ino);
    if (replacedIno !== 0) this.inos.add(replacedIno);
  }

  #set(parent: InodeNumber | 0, name: Name, ino: number): void {
    this.#names.set(`${parent}/${name}`, [parent, name, ino]);
    if (parent !== 0) this.inos.add(parent);
  }

  get hasNames(): boolean {
    return this.#names.size > 0;
  }

  get names(): Names {
    const all = [...this.#names.values()];
    return { parents: all.map(([parent]) => parent), names: all.map(([, name]) => name), inos: all.map(([, , ino]) => ino) };
  }
}

/** The server reads the next page while the caller works on one. */
async function* pagesOf<Content>(read: (after: string | null) => Promise<Page<Content>>): AsyncGenerator<Page<Content>, void, void> {
  for (let next: Promise<Page<Content>> | null = read(null); next !== null;) {
    const page: Page<Content> = await next;
    next = page.last === null ? null : read(page.last);
    // The caller may stop before it waits for this one.
    next?.catch(CfsError.from);
    yield page;
  }
}

export class Follower {
  readonly #parts: FollowerParts;
  readonly #tables: Tables;
  readonly #revisits = { unpacked: { after: 0, dueMs: 0 }, all: { after: 0, dueMs: 0 } };
  /** At the beginning of the present pass over all files. Null if that pass proves nothing. */
  #placeStamp: string | null = null;
  #report: Report = firstReport;
  #mark: Mark | null = null;
  #builtMs = 1;
  #reportedMs = 0;
  #isPublished = false;
  #isPublishing = false;
  #publishProblem = "";
  #publishDueMs = 0;
  #hurryCount = 0;
  #hurried: PromiseWithResolvers<void> = Promise.withResolvers();
  #roundEnded: PromiseWithResolvers<void> = Promise.withResolvers();

  constructor(parts: FollowerParts) {
    this.#parts = parts;
    this.#tables = new Tables(parts.database, parts.nodeId);
    this.#revisits.all.dueMs = parts.clock.monotonicMs() + revisitRestMs.all;
  }

  get #isUrgent(): boolean {
    return this.#hurryCount > 0 || this.#report.state !== "ready";
  }

  /** Never ends. */
  async run(): Promise<void> {
    const { clock } = this.#parts;
    for (const pauses = new BackOff(retryMs, retryMaxMs); ;) {
      const beganMs = clock.monotonicMs();
      let pauseMs = 0;
      try {
        if (await this.round(this.#isUrgent)) pauseMs = this.#isUrgent ? hurriedRestMs : restMs;
        pauses.reset();
        this.#publishIfDue();
      } catch (reason) {
        this.#complain(reason);
        // Builds that fail at their end must not keep the servers reading.
        pauseMs = Math.max(pauses.next(), this.#mark === null ? clock.monotonicMs() - beganMs : 0);
      }
      this.#hurried = Promise.withResolvers();
      this.#roundEnded.resolve();
      this.#roundEnded = Promise.withResolvers();
      await waitAtMost(clock, pauseMs, this.#hurried.promise);
    }
  }

  async catchUp(untilMs: number, waitMs: number): Promise<void> {
    const { clock } = this.#parts;
    const endMs = clock.monotonicMs() + waitMs;
    this.#hurryCount++;
    this.#hurried.resolve();
    while (this.#report.completeUntilMs < untilMs && this.#report.problem === "" && clock.monotonicMs() < endMs)
      await waitAtMost(clock, endMs - clock.monotonicMs(), this.#roundEnded.promise);
    this.#hurryCount--;
  }

  /** Builds the index if there is none, and applies some events. True if it has caught up. */
  async round(isUrgent: boolean): Promise<boolean> {
    const { source, database } = this.#parts;
    database.mustHaveSpace();
    let mark = (this.#mark ??= (await this.#tables.mark()) ?? (await this.#build()));
    const round = new Round();
    let hasCaughtUp = false;
    for (let isFirst = true; !hasCaughtUp && round.eventCount < roundEventsMax; isFirst = false) {
      const { events, next, isGap, completeUntilMs } = await source.changes(mark.position, isUrgent && isFirst);
      if (isGap) {
        this.#mark = null;
        this.#mark = await this.#build();
        return false;
      }
      for (const event of events) round.add(event);
      hasCaughtUp = completeUntilMs > 0 || next === mark.position;
      mark = { position: next, completeUntilMs: completeUntilMs || mark.completeUntilMs };
    }
    if (hasCaughtUp) await this.#addRevisits(round);
    await this.#apply(round, mark).catch((reason: unknown) => {
      this.#placeStamp = null;
      throw reason;
    });
    this.#mark = mark;
    if (round.endsRevisit && this.#placeStamp === (await source.placeStamp())) await this.#tables.setRevisitedStamp(this.#placeStamp);
    const { completeUntilMs } = mark;
    // What a build has read is right only with all events up to its end.
    if (completeUntilMs >= this.#builtMs || this.#report.state === "ready") this.#tell({ ...firstReport, state: "ready", completeUntilMs });
    return hasCaughtUp;
  }

  async #apply(round: Round, mark: Mark): Promise<void> {
    const { source } = this.#parts;
    if (round.inos.size === 0 && mark.position === this.#mark?.position) return;
    const hasChanged = await this.#tables.change(mark, round, async (loader) => {
      loader.addNames(round.names);
      for (const inos of slicesOf([...round.inos], pageRecords)) loader.addFacts(await source.facts(inos));
    });
    this.#isPublished &&= !hasChanged;
  }

  /** Packing, uploads and eviction make no events. */
  async #addRevisits(round: Round): Promise<void> {
    const nowMs = this.#parts.clock.monotonicMs();
    for (const which of ["unpacked", "all"] as const) {
      const revisit = this.#revisits[which];
      if (nowMs < revisit.dueMs) continue;
      if (which === "all" && revisit.after === 0 && !(await this.#beginRevisit())) {
        revisit.dueMs = nowMs + revisitRestMs.all;
        continue;
      }
      const inos = await this.#tables.withData(which, revisit.after, revisitsMax);
      for (const ino of inos) round.inos.add(ino);
      round.endsRevisit = which === "all" && revisit.after > 0 && inos.length < revisitsMax;
      revisit.after = inos.length < revisitsMax ? 0 : (inos.at(-1) ?? 0);
      revisit.dueMs = nowMs + (revisit.after === 0 ? revisitRestMs[which] : restMs);
    }
  }

  /** False if no data has moved since the last pass began. */
  async #beginRevisit(): Promise<boolean> {
    this.#placeStamp = await this.#parts.source.placeStamp();
    const revisited = await this.#tables.revisitedStamp();
    if (revisited === null) return true;
    if (revisited === this.#placeStamp) return false;
    // The stamp can return to its old value during this pass.
    await this.#tables.setRevisitedStamp(null);
    return true;
  }

  async #build(): Promise<Mark> {
    const { source, database, clock } = this.#parts;
    this.#tell({ ...firstReport, state: "building" });
    const { position, shardCount, inodeCount } = await source.begin();
    let doneRecords = 0;
    const advance = (records: number): void => {
      doneRecords += records;
      if (clock.monotonicMs() - this.#reportedMs < reportMs) return;
      database.mustHaveSpace();
      this.#tell({ ...this.#report, doneRecords, totalRecords: Math.max(doneRecords, 2 * inodeCount) });
    };
    await this.#tables.build(position, async (loader) => {
      for (let shard = 0; shard < shardCount; shard++) {
        for await (const page of pagesOf((after) => source.namePage(shard, after))) advance(loader.addNames(page));
        for await (const page of pagesOf((after) => source.factPage(shard, after))) advance(loader.addFacts(page));
      }
      this.#builtMs = wallMs(clock);
      this.#tell({ ...this.#report, doneRecords, totalRecords: doneRecords });
    });
    [this.#isPublished, this.#publishDueMs] = [false, 0];
    return { position, completeUntilMs: 0 };
  }

  /** Beside the rounds, because it takes long for many files. */
  #publishIfDue(): void {
    const { clock } = this.#parts;
    const beganMs = clock.monotonicMs();
    if (this.#isPublished || this.#report.state !== "ready" || beganMs < this.#publishDueMs || this.#isPublishing) return;
    [this.#isPublished, this.#isPublishing] = [true, true];
    const ended = (problem: string): void => {
      const nowMs = clock.monotonicMs();
      this.#publishDueMs = nowMs + Math.max(publishRestMs, publishIdleTimes * (nowMs - beganMs));
      this.#isPublished &&= problem === "";
      [this.#isPublishing, this.#publishProblem] = [false, problem];
    };
    const failed = (reason: unknown): void => ended(`the Parquet file is not current: ${CfsError.from(reason).text}`);
    this.#tables.publish(this.#report.completeUntilMs).then(() => ended(""), failed);
  }

  /** An index that is ready still answers, and says how old it is. */
  #complain(reason: unknown): void {
    const { text, details } = CfsError.from(reason);
    const problem = details["next"] === undefined ? text : `${text}; ${details["next"]}`;
    this.#tell(this.#report.state === "ready" ? { ...this.#report, problem } : { ...firstReport, state: "failed", problem });
  }

  #tell(report: Report): void {
    this.#report = report;
    this.#reportedMs = this.#parts.clock.monotonicMs();
    this.#parts.onReport({ ...report, problem: report.problem || this.#publishProblem, diskBytes: this.#parts.database.diskBytes });
  }
}
