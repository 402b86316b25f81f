/**
 * Fills the tables from which native code answers small direct reads, and reads whose bytes are
 * fetched ahead (docs/internals/direct-reads.md).
 *
 * Invariants: the number of a version belongs to one record of the vfs with one `seq`. A permit
 * ends before the leases do. A sweep is due as long as a permit or a native read exists.
 */
import { CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { FuseReads } from "@cfs/native";
import type { Connection } from "@cfs/rpc";
import type { PlannedSegment, PlanPiece } from "@cfs/session";
import type { FragmentReader } from "@cfs/storage/reading";
import type { FileVersion, PermitTaker, ReadPermit } from "@cfs/vfs";
import type { BlockLinksParts } from "./block-links.ts";
import type { PlanWindow } from "./plan-cache.ts";
import type { Loan } from "./read-ahead.ts";

export interface NativeReadsParts extends Pick<BlockLinksParts, "connect" | "clock" | "logger" | "threads"> {
  readonly table: FuseReads;
  readonly headers: FragmentReader<PlannedSegment>["headers"];
  readonly leaseLeftMs: () => number;
  readonly patienceMs: () => number;
  readonly onAnswered: (lengthBytes: number, tookMs: number) => void;
  /** Native code has taken a read for a loan. A negative length: it has given that read back. */
  readonly onProgress: (version: FileVersion, offsetBytes: number, lengthBytes: number) => void;
}

interface Link {
  readonly number: number;
  connection: Connection | null;
  /** When the next attempt may begin. */
  retryMs: number;
}

export const nativeReadBytesMax: number = 64 << 10;
/**
 * So the vfs judges each handle ten times per second or more: no read begins in the second half.
 */
const permitMs = 200;
const permitsMax = 1_024;
const sweepMs = 25;
const retryMs = 2_000;
const idleMs = 60_000;

export class NativeReads implements PermitTaker {
  readonly #parts: NativeReadsParts;
  readonly #versions = new WeakMap<FileVersion, { readonly seq: number; readonly number: number }>();
  /** By handle. They stay until their reads are counted. */
  readonly #permits = new Map<number, ReadPermit>();
  readonly #permitted = new Set<InodeNumber>();
  /** By the number of the version. */
  readonly #lent = new Map<number, { readonly version: FileVersion; readonly seq: number; count: number }>();
  readonly #links = new Map<string, Link>();
  readonly #stop = new AbortController();
  #lastNumber = 0;
  #lastLink = 0;
  #isSweeping = false;
  #cancelTimer: () => void = () => undefined;

  constructor(parts: NativeReadsParts) {
    this.#parts = parts;
    if (parts.threads) parts.threads.onWake = () => this.reportProgress();
  }

  wants(version: FileVersion): boolean {
    return this.#versions.get(version)?.seq === version.seq;
  }

  permit(permit: ReadPermit): void {
    const { table, leaseLeftMs } = this.#parts;
    const { handle, version, sizeBytes, fillsPages } = permit;
    const known = this.#versions.get(version);
    if (known?.seq !== version.seq || this.#stop.signal.aborted) return;
    if (this.#permits.size >= permitsMax) {
      this.revoke(null);
      this.#count();
      this.#permits.clear();
    }
    // The clock is read first, so that a pause of the process can only shorten the permit.
    table.permit(handle, version.ino, known.number, sizeBytes, table.nowMs() + Math.min(permitMs, leaseLeftMs()), fillsPages);
    this.#permits.set(handle, permit);
    this.#permitted.add(version.ino);
    this.#keepSweeping();
  }

  revoke(ino: InodeNumber | null): void {
    if (ino === null) this.#permitted.clear();
    if (ino === null || this.#permitted.delete(ino)) this.#parts.table.revoke(ino);
  }

  /**
   * The event loop has read at this offset by the plan. Native code gets the fragment around it.
   */
  learn({ version, seq, beginBytes, untilMs }: PlanWindow, plan: readonly PlanPiece[], offsetBytes: number): void {
    const { table, headers, clock } = this.#parts;
    let endBytes = beginBytes;
    const piece = plan.find(({ lengthBytes }) => (endBytes += lengthBytes) > offsetBytes);
    if (piece?.kind !== "plain" || seq !== version.seq || this.#stop.signal.aborted) return;
    const { segment, storedOffsetBytes, lengthBytes } = piece;
    // Where the segment and the fragment would begin in the file.
    const segmentAt = endBytes - lengthBytes - storedOffsetBytes;
    const index = Math.floor((offsetBytes - segmentAt) / segment.fragmentBytes);
    const fragmentAt = segmentAt + index * segment.fragmentBytes;
    const [place, header] = [segment.places[index], headers.known(segment, index)];
    if (place === undefined || place.address === "" || header === null) return;
    const number = this.#numberOf(version);
    const from = Math.max(fragmentAt, endBytes - lengthBytes);
    const to = Math.min(fragmentAt + segment.fragmentBytes, endBytes);
    const link = this.#linkTo(place.address).number;
    table.learn(number, from, to - from, link, place.ticket, from - fragmentAt, header.checksums, untilMs - clock.monotonicMs());
    this.#keepSweeping();
  }

  /** The event loop begins to fetch this range ahead. No other loan may begin at its offset. */
  lend(version: FileVersion, beginBytes: number, lengthBytes: number): Loan | null {
    const { table, threads } = this.#parts;
    if (threads === undefined || this.#stop.signal.aborted) return null;
    const number = this.#numberOf(version);
    const lent = this.#lent.get(number) ?? { version, seq: version.seq, count: 0 };
    const ended = threads.lend((own, task) => table.lend(own, task, number, beginBytes, lengthBytes));
    this.#lent.set(number, lent);
    lent.count++;
    let isOpen = true;
    return {
      fill: (parts) => {
        if (isOpen) table.fill(number, beginBytes, parts);
        this.reportProgress();
      },
      end: () => {
        isOpen = false;
        table.withdraw(number, beginBytes);
        if (--lent.count === 0) this.#lent.delete(number);
        if (this.#lent.size === 0) table.takeProgress();
        return ended;
      },
    };
  }

  /** Calls `onProgress` for the reads since the last call. */
  reportProgress(): void {
    const progress = this.#lent.size === 0 ? null : this.#parts.table.takeProgress();
    for (let at = 0; progress !== null && at < progress.length; at += 3) {
      const lent = this.#lent.get(progress[at] as number);
      if (lent !== undefined && lent.seq === lent.version.seq)
        this.#parts.onProgress(lent.version, progress[at + 1] as number, progress[at + 2] as number);
    }
  }

  #numberOf(version: FileVersion): number {
    let known = this.#versions.get(version);
    if (known?.seq !== version.seq) this.#versions.set(version, (known = { seq: version.seq, number: ++this.#lastNumber }));
    return known.number;
  }

  #linkTo(address: string): Link {
    const { clock, logger } = this.#parts;
    const known = this.#links.get(address);
    if (known !== undefined && clock.monotonicMs() < known.retryMs) return known;
    const link: Link = { number: ++this.#lastLink, connection: null, retryMs: Infinity };
    this.#links.set(address, link);
    this.#run(address, link).catch((reason: unknown) => {
      logger.debug("a stream for native reads failed", { address, reason: CfsError.from(reason).message });
      link.retryMs = clock.monotonicMs() + retryMs;
    });
    return link;
  }

  async #run(address: string, link: Link): Promise<void> {
    const { table, connect } = this.#parts;
    const connection = await connect(address, this.#stop.signal);
    const adopt = (wire: object, stream: number): (() => void) => {
      table.openLink(link.number, wire, stream);
      return () => table.closeLink(link.number);
    };
    // Local streams and streams with libfabric stay on the event loop.
    if (this.#links.get(address) !== link || connection.handOver?.({ adopt }) !== true) return connection.close();
    link.connection = connection;
    connection.onFrames = () => undefined;
    const reason = await new Promise<CfsError | null>((resolve) => (connection.onClosed = resolve));
    table.closeLink(link.number);
    throw reason ?? new CfsError("UNREACHABLE", "the stream has closed");
  }

  #keepSweeping(): void {
    if (this.#isSweeping) return;
    this.#isSweeping = true;
    this.#cancelTimer();
    this.#cancelTimer = this.#parts.clock.after(sweepMs, () => this.#sweep());
  }

  #sweep(): void {
    const { table, patienceMs, clock, logger } = this.#parts;
    // Otherwise the loop would copy a whole batch of the kernel's read-ahead for each new permit.
    for (const permit of this.#lent.size > 0 ? [...this.#permits.values()] : [])
      if (this.#lent.has(this.#versions.get(permit.version)?.number ?? 0)) permit.renew();
    const isBusy = table.sweep(patienceMs());
    this.#isSweeping = false;
    this.#count();
    this.reportProgress();
    if (isBusy) return this.#keepSweeping();
    this.#permits.clear();
    this.#permitted.clear();
    this.#cancelTimer = clock.after(idleMs, () => {
      this.#closeLinks().catch((reason: unknown) => logger.warn("closing a connection failed", { reason: String(reason) }));
    });
  }

  #count(): void {
    const answered = this.#parts.table.takeAnswered();
    for (let at = 0; at < answered.length; at += 3) {
      const lengthBytes = answered[at + 1] as number;
      this.#permits.get(answered[at] as number)?.count(lengthBytes);
      this.#parts.onAnswered(lengthBytes, answered[at + 2] as number);
    }
  }

  async #closeLinks(): Promise<void> {
    const links = [...this.#links.values()];
    this.#links.clear();
    for (const { number } of links) this.#parts.table.closeLink(number);
    await Promise.all(links.flatMap(({ connection }) => (connection === null ? [] : [connection.close()])));
  }

  close(): Promise<void> {
    this.#stop.abort(new CfsError("UNREACHABLE", "the mount is closing"));
    this.#cancelTimer();
    this.revoke(null);
    return this.#closeLinks();
  }
}
