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
import type { Facts, Names, Page, Report, Source } from "../protocol.ts";
import type { Database } from "./database.ts";
import { Revisits } from "./revisits.ts";
import { Tables } from "./tables.ts";
import type { Loader, Mark } from "./tables.ts";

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
/** A build commits after so long, and a kill costs no more. */
const sliceMs = 20_000;
const publishRestMs = 60_000;
/** The Parquet file takes a fiftieth of the time at most. */
const publishIdleTimes = 50;

interface Build extends Awaited<ReturnType<Source["begin"]>> {
  /** Each shard has two: its names, and then its inodes. */
  readonly part: number;
  readonly after: string | null;
  readonly doneRecords: number;
}

/** What the events of one round come to. */
class Round {
  readonly inos = new Set<InodeNumber>();
  readonly #names = new Map<string, readonly [parent: number, name: Name, ino: number]>();
  eventCount = 0;
  hasDirectories = false;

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
async function* pagesOf<Content>(
  first: string | null,
  read: (after: string | null) => Promise<Page<Content>>,
): AsyncGenerator<Page<Content>, void, void> {
  for (let next: Promise<Page<Content>> | null = read(first); next !== null;) {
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
  readonly #revisits: Revisits;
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
    this.#revisits = new Revisits(this.#tables, parts.source, parts.clock);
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
    const revisited = hasCaughtUp ? await this.#revisits.choose(round.inos) : null;
    await this.#apply(round, mark);
    this.#mark = mark;
    if (revisited !== null) await this.#revisits.commit(revisited);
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

  async #build(): Promise<Mark> {
    const { source, clock } = this.#parts;
    this.#tell({ ...firstReport, state: "building" });
    let build = await this.#tables.progress<Build>("build");
    if (build === null || (await source.changes(build.position, false)).isGap) {
      build = { ...(await source.begin()), part: 0, after: null, doneRecords: 0 };
      await this.#tables.beginBuild();
      await this.#revisits.begin();
    }
    while (build.part < 2 * build.shardCount) {
      const before: Build = build;
      build = await this.#tables.addToBuild((loader) => this.#loadSlice(loader, before));
    }
    const { position, doneRecords } = build;
    this.#builtMs = wallMs(clock);
    this.#tell({ ...this.#report, doneRecords, totalRecords: doneRecords });
    await this.#tables.endBuild(position);
    [this.#isPublished, this.#publishDueMs] = [false, 0];
    return { position, completeUntilMs: 0 };
  }

  async #loadSlice(loader: Loader, build: Build): Promise<Build> {
    const { source, database, clock } = this.#parts;
    const endMs = clock.monotonicMs() + sliceMs;
    let { part, after, doneRecords } = build;
    while (part < 2 * build.shardCount && clock.monotonicMs() < endMs) {
      const [shard, call] = [Math.floor(part / 2), part % 2 === 0 ? "namePage" : "factPage"] as const;
      for await (const page of pagesOf<Names | Facts>(after, (last) => source[call](shard, last))) {
        doneRecords += "names" in page ? loader.addNames(page) : loader.addFacts(page);
        after = page.last;
        if (clock.monotonicMs() >= endMs) break;
        if (clock.monotonicMs() - this.#reportedMs < reportMs) continue;
        database.mustHaveSpace();
        this.#tell({ ...this.#report, doneRecords, totalRecords: Math.max(doneRecords, 2 * build.inodeCount) });
      }
      if (after === null) part++;
    }
    return { ...build, part, after, doneRecords };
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
