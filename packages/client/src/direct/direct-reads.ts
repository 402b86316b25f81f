/**
 * Reads file data from the nodes that store it, so that it does not pass the serving node
 * (docs/internals/direct-reads.md).
 *
 * Invariant: this is only a shortcut. Whatever fails here is read from the serving node, which also
 * finds and repairs damage. Segments never change, and every block is verified. So an old location
 * gives the right bytes or an error.
 */
import { CfsError } from "@cfs/core";
import type { FuseReads } from "@cfs/native";
import type { PlannedSegment, PlanPiece, PlanStride, StoredPiece } from "@cfs/session";
import { KeptPlan } from "@cfs/session/client";
import type { SessionClient, ViewQueries } from "@cfs/session/client";
import { cutViews, FragmentReader, nativeCodec, ReadPace } from "@cfs/storage/reading";
import type { StoredRange } from "@cfs/storage/reading";
import type { DataReader, FilePlan, FilePlans, FileVersion, PermitTaker, ReadResult, VfsWait } from "@cfs/vfs";
import { untilInterrupted } from "../until-interrupted.ts";
import type { BlockLinksParts } from "./block-links.ts";
import { nativeReadBytesMax, NativeReads } from "./native-reads.ts";
import { NodeFragments } from "./node-fragments.ts";
import { costBytesMin, PlanCache, windowBytes } from "./plan-cache.ts";
import type { PlanWindow } from "./plan-cache.ts";
import { piecesOf, readPieces } from "./planned-read.ts";
import type { PlannedReadParts } from "./planned-read.ts";
import { ReadAhead, readAheadBytesMax } from "./read-ahead.ts";
import { StrideAhead } from "./stride-ahead.ts";
import type { FetchedSpans, Span } from "./stride-ahead.ts";

type Server = Pick<ViewQueries, "read" | "fetchPlan" | "fetchInode">;

/** Below this, a request for a plan costs as much as the bytes. */
const askedBytesMin = 32 << 10;

export interface DirectReadsParts extends BlockLinksParts {
  readonly remote: Server &
    Pick<
      SessionClient,
      "clusterId" | "hasOthers" | "sharesWork" | "plansViews" | "backlog" | "carriesPlans" | "leaseLeftMs" | "welcomeCount"
    > & {
      viewAt(cut: number): Server;
    };
  /** Memory for the read-ahead. Default: by the memory of the process. */
  readonly aheadBytesMax?: number;
  /** HOST:PORT at which a single server is reached. Default: it reads streams for the mount. */
  readonly singleAddress?: string | undefined;
}

export class DirectReads implements DataReader {
  readonly #parts: DirectReadsParts;
  readonly #source: NodeFragments;
  readonly #plans: PlanCache;
  readonly #reading: PlannedReadParts;
  readonly #ahead: ReadAhead;
  readonly #strides: StrideAhead;
  readonly #pace: ReadPace;
  #native: NativeReads | null = null;
  #welcomeCount = 0;
  #wasLimited = false;
  /** Since the start of the mount. */
  readBytes = 0;
  /** The part of them that native code has answered. */
  nativeBytes = 0;

  constructor(parts: DirectReadsParts) {
    const { remote, clock, memory, threads, aheadBytesMax = readAheadBytesMax() } = parts;
    const pace = (this.#pace = new ReadPace(clock));
    this.#parts = parts;
    this.#source = new NodeFragments(parts, remote.clusterId, () => (remote.hasOthers ? undefined : parts.singleAddress));
    this.#plans = new PlanCache({ clock, fetchPlan: (...range) => this.#fetchPlan(...range) });
    const reader = new FragmentReader<PlannedSegment>({
      source: this.#source,
      codec: nativeCodec,
      clusterId: remote.clusterId,
      pace: () => pace,
      rebuildBytesMax: aheadBytesMax / 3,
      onUnreadable(_segment, _index, reason) {
        // The plan is old or the fragment is damaged. The serving node must see both.
        if (reason.code !== "UNREACHABLE") throw reason;
      },
    });
    this.#reading = { reader, memory, threads };
    this.#ahead = new ReadAhead(
      {
        plan: (version, offsetBytes) => void this.#plans.use(version, offsetBytes, windowBytes),
        fetch: (...stretch) => this.#fetchStretch(...stretch),
        lend: (version, ...stretch) => this.#nativeFor(version)?.lend(version, ...stretch) ?? null,
        clock,
      },
      aheadBytesMax,
    );
    this.#strides = new StrideAhead({ fetch: (version, spans) => this.#fetchSpans(version, spans), clock });
  }

  /**
   * Native code answers small direct reads and streams from now on, if the result gets the permits
   * of the vfs.
   */
  answerNatively(table: FuseReads, onAnswered: (lengthBytes: number, tookMs: number) => void): PermitTaker {
    return (this.#native = new NativeReads({
      ...this.#parts,
      table,
      headers: this.#reading.reader.headers,
      leaseLeftMs: () => (this.#isLimited ? 0 : this.#parts.remote.leaseLeftMs),
      patienceMs: () => this.#pace.patienceMs,
      onProgress: (...read) => this.#ahead.note(...read),
      onAnswered: (lengthBytes, tookMs) => {
        this.readBytes += lengthBytes;
        this.nativeBytes += lengthBytes;
        onAnswered(lengthBytes, tookMs);
      },
    }));
  }

  read(version: FileVersion, offsetBytes: number, lengthBytes: number, wait?: VfsWait, handle?: number): Promise<ReadResult> {
    const { remote } = this.#parts;
    this.#dropOldPlans();
    const isWhole = offsetBytes === 0 && lengthBytes === version.inode?.sizeBytes;
    // Native code answers small direct reads, and learns only from the plan of a window.
    const isNative = this.#native !== null && wait?.isDirect === true && !isWhole && lengthBytes <= nativeReadBytesMax;
    const kept = isNative || this.#isLimited ? null : this.#readByKept(version, version.plan, offsetBytes, lengthBytes, wait);
    if (kept !== null) return kept;
    if (isWhole && this.#asksForPlan(version, lengthBytes)) return this.#readInSnapshot(version, lengthBytes, wait);
    this.#native?.reportProgress();
    const isDirect = remote.hasOthers || this.#parts.singleAddress !== undefined;
    const streamed = isDirect ? this.#ahead.read(version, offsetBytes, lengthBytes) : null;
    const ahead = streamed ?? (handle === undefined ? null : this.#strides.read(handle, version, { offsetBytes, lengthBytes }));
    if (ahead === null) return this.#readNow(version, offsetBytes, lengthBytes, wait);
    return untilInterrupted(ahead, wait, (late) => late?.release()).then((range) => {
      if (range === null) return this.#readNow(version, offsetBytes, lengthBytes, wait);
      if (streamed !== null) this.readBytes += lengthBytes;
      return { ...range, lengthBytes };
    });
  }

  get #isLimited(): boolean {
    const { backlog } = this.#parts.remote;
    return backlog !== null && backlog.bytes + backlog.operations > 0;
  }

  /**
   * Servers that come back on copies of their drives use the numbers and places of segments again.
   * And a new rate limit would not count the reads by a plan from before it.
   */
  #dropOldPlans(): void {
    const [{ welcomeCount }, isLimited] = [this.#parts.remote, this.#isLimited];
    if (this.#welcomeCount !== welcomeCount || this.#wasLimited !== isLimited) for (const part of [this.#plans, this.#ahead]) part.clear();
    this.#welcomeCount = welcomeCount;
    this.#wasLimited = isLimited;
  }

  #serverOf({ cut }: FileVersion): Server {
    return cut === undefined ? this.#parts.remote : this.#parts.remote.viewAt(cut);
  }

  /** Only live files get permits. */
  #nativeFor({ cut }: FileVersion): NativeReads | null {
    return cut === undefined ? this.#native : null;
  }

  #fetchPlan(version: FileVersion, offsetBytes: number, lengthBytes: number, stride?: PlanStride): Promise<readonly PlanPiece[]> {
    if (version.cut !== undefined && !this.#parts.remote.plansViews) return Promise.resolve([]);
    return this.#serverOf(version).fetchPlan(version.ino, offsetBytes, lengthBytes, stride);
  }

  #readServed(version: FileVersion, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult> {
    return this.#serverOf(version).read(version.ino, offsetBytes, lengthBytes, wait);
  }

  #readNow(version: FileVersion, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult> {
    if (!this.#parts.remote.hasOthers) return this.#readServed(version, offsetBytes, lengthBytes, wait);
    return this.#readIn(this.#plans.use(version, offsetBytes, lengthBytes), offsetBytes, lengthBytes, wait);
  }

  async #readIn(window: PlanWindow, offsetBytes: number, lengthBytes: number, wait?: VfsWait): Promise<ReadResult> {
    const { version } = window;
    const plan = window.plan instanceof Promise ? await untilInterrupted(window.plan, wait) : window.plan;
    const pieces = plan === null ? null : piecesOf(plan, offsetBytes - window.beginBytes, lengthBytes);
    const result = pieces && (await this.#readDirectly(version, pieces, lengthBytes));
    if (pieces !== null && result === null) this.#plans.discard(window);
    if (result === null) return this.#readServed(version, offsetBytes, lengthBytes, wait);
    if (lengthBytes <= nativeReadBytesMax) this.#nativeFor(version)?.learn(window, plan ?? [], offsetBytes);
    return result;
  }

  /** Null if the plan that has come with the record does not have the range. */
  #readByKept(
    version: FileVersion,
    plan: FilePlan | null | undefined,
    offsetBytes: number,
    lengthBytes: number,
    wait?: VfsWait,
  ): Promise<ReadResult> | null {
    if (!(plan instanceof KeptPlan)) return null;
    const pieces = piecesOf(plan.pieces ?? [], offsetBytes, lengthBytes);
    if (pieces === null) return null;
    return this.#readDirectly(version, pieces, lengthBytes).then((result) => {
      if (result === null) plan.discard();
      return result ?? this.#readServed(version, offsetBytes, lengthBytes, wait);
    });
  }

  /** The records of a snapshot keep no plans. A larger file gets the plan of its window at once. */
  #asksForPlan({ cut }: FileVersion, sizeBytes: number): boolean {
    return (
      cut !== undefined && sizeBytes >= askedBytesMin && sizeBytes < costBytesMin && this.#parts.remote.carriesPlans && !this.#isLimited
    );
  }

  async #readInSnapshot(version: FileVersion, sizeBytes: number, wait?: VfsWait): Promise<ReadResult> {
    const plans: FilePlans = new Map();
    const asking = this.#serverOf(version).fetchInode(version.ino, false, "read", false, plans);
    // The read at the serving node reports the reason.
    await untilInterrupted(
      asking.catch(() => null),
      wait,
    );
    return this.#readByKept(version, plans.get(version.ino), 0, sizeBytes, wait) ?? this.#readServed(version, 0, sizeBytes, wait);
  }

  /** Null after a failure. */
  async #readDirectly({ ino }: FileVersion, pieces: readonly StoredPiece[], lengthBytes: number): Promise<ReadResult | null> {
    try {
      const range = await readPieces(this.#reading, pieces);
      this.readBytes += lengthBytes;
      return { lengthBytes, parts: range.parts, release: () => range.release() };
    } catch (reason) {
      this.#parts.logger.debug("a direct read failed; the mount asks the serving node", { ino, reason: CfsError.from(reason).message });
      return null;
    }
  }

  async #fetchStretch(version: FileVersion, offsetBytes: number, lengthBytes: number): Promise<StoredRange | null> {
    const { plan } = this.#plans.use(version, offsetBytes, windowBytes);
    const pieces = piecesOf((await plan) ?? [], offsetBytes % windowBytes, lengthBytes);
    return pieces && readPieces(this.#reading, pieces).catch(() => null);
  }

  /** The plan of a window has the records of all ranks, so an even stride asks for its own. */
  async #piecesOf(version: FileVersion, spans: readonly Span[]): Promise<(StoredPiece[] | null)[]> {
    const { remote } = this.#parts;
    const { offsetBytes: firstBytes, lengthBytes } = spans[0] as Span;
    const stride = { strideBytes: (spans[1]?.offsetBytes ?? firstBytes + lengthBytes) - firstBytes, count: spans.length };
    const isEven =
      stride.strideBytes >= lengthBytes && spans.every(({ offsetBytes }, at) => offsetBytes === firstBytes + at * stride.strideBytes);
    const own = isEven && remote.sharesWork ? await this.#fetchPlan(version, firstBytes, lengthBytes, stride).catch(() => []) : [];
    return Promise.all(
      spans.map(
        async ({ offsetBytes }, at) =>
          piecesOf(own, at * lengthBytes, lengthBytes) ??
          piecesOf((await this.#plans.use(version, offsetBytes, lengthBytes).plan) ?? [], offsetBytes % windowBytes, lengthBytes),
      ),
    );
  }

  /** The serving node reads the spans that have no plan. */
  async #fetchSpans(version: FileVersion, spans: readonly Span[]): Promise<FetchedSpans> {
    const { remote } = this.#parts;
    const planned = remote.hasOthers ? await this.#piecesOf(version, spans) : spans.map(() => null);
    const [direct, ...served] = await Promise.all([
      readPieces(
        this.#reading,
        planned.flatMap((pieces) => pieces ?? []),
      ).catch(() => null),
      ...spans.map(async ({ offsetBytes, lengthBytes }, at) =>
        planned[at] === null ? this.#readServed(version, offsetBytes, lengthBytes).catch(() => null) : null,
      ),
    ]);
    let directBytes = 0;
    const found = spans.map(({ lengthBytes }, at) => {
      if (planned[at] === null) return served[at]?.lengthBytes === lengthBytes ? served[at].parts : null;
      return direct && cutViews(direct.parts, (directBytes += lengthBytes) - lengthBytes, lengthBytes);
    });
    this.readBytes += directBytes;
    return { spans: found, release: () => [direct, ...served].forEach((range) => range?.release()) };
  }

  async close(): Promise<void> {
    this.#ahead.clear();
    this.#strides.close();
    await Promise.all([this.#source.close(), this.#native?.close()]);
  }
}
