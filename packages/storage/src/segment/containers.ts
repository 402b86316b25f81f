/**
 * The containers of one drive: append-only files that hold fragments one after another.
 *
 *   DRIVE/segments/c00000001.cfs   | header page + payload | header page + payload | … | unused, preallocated |
 *
 * Fragments start at multiples of 4096 and are self-describing (fragment-format.ts). A place is
 * never used twice: a deleted fragment is punched out, which gives its space back to the drive's
 * file system, and the file goes when it is sealed and empty. So there is no allocator
 * whose state could disagree with the metadata. After a restart a new container is begun, because
 * what the last one holds behind its last known fragment is not known; its unused tail is given
 * back.
 *
 * What background work stores has lived for a while, and will live long. It fills containers of its
 * own, with another hint of lifetime, and users never wait behind it.
 *
 * Terms: whoever changes fragments does so for a serving node, in its term (serving-term.ts). A
 * later term ends the earlier ones: when `beginTerm` resolves, nothing of an earlier term is under
 * way, and all that it stored lies in containers below `firstContainer`.
 * The leader of a shard has a term of its own (shard-fences.ts), and goes on in new containers.
 */
import { dirname } from "node:path";
import { assert, CfsError, currentSpan, Serial, spanning } from "@cfs/core";
import { HeldFragment } from "@cfs/native";
import type { DiskQueue } from "../device/disk-queue.ts";
import { openPlain, writeHeld } from "../device/io.ts";
import type { Io, IoFile } from "../device/io.ts";
import { lacksSpace } from "../device/lack-of-space.ts";
import { ContainerFiles, nullIfMissing } from "./container-files.ts";
import { newLane, unusedOf } from "./container-lane.ts";
import type { ContainerPlace, Current, Lane, Run, StorableFragment } from "./container-lane.ts";
import { ContainerNumbers } from "./container-numbers.ts";
import type { Unswept } from "./fragment-drive.ts";
import { GroupSync } from "./group-sync.ts";
import { SealedContainers } from "./sealed-containers.ts";
import { readServingTerm, writeServingTerm } from "./serving-term.ts";
import type { ServingTerm } from "./serving-term.ts";
import { ShardFences } from "./shard-fences.ts";
import type { ShardTerm, WriterTerm } from "./shard-fences.ts";
import { sweepMarkIn, writeSweepMark } from "./sweep-mark.ts";
import type { SweepMark } from "./sweep-mark.ts";
import type { Bounds } from "./used-ranges.ts";

export const containerBytes: number = 64 << 20;
/**
 * A drive with little room gets smaller ones, down to this, so that what is set aside stays a small
 * part of what is free.
 */
const containerBytesMin: number = 4 << 20;
const freeShareMax = 1 / 16;
const pageBytes = 4096;
/** Within a term, a drive is sealed again after so many numbers: up to 4 GiB. */
const resealCount = 64;

/**
 * Holds the fragments of a batch of a mount. Even the smallest fragments, of two blocks, stay below
 * the views that one write can take.
 */
const runBytesMax = 6 << 20;

export class Containers {
  readonly #io: Io;
  readonly #directory: string;
  readonly #numbers: ContainerNumbers;
  readonly #new = newLane("newData");
  readonly #old = newLane("oldData");
  #allocating: Promise<unknown> = Promise.resolve();
  readonly #files: ContainerFiles;
  readonly #sealed: SealedContainers;
  readonly #writes: GroupSync = new GroupSync((container) => this.#files.use(container, (file) => this.#io.syncData(file)));
  readonly #marking: Serial = new Serial();
  #mark: SweepMark | null = null;
  /** Containers below it are sealed, and may have had their last sweep. It only rises. */
  #finalBelow = 0;
  /** As it is on the drive. */
  #served: ServingTerm;
  /**
   * The record of the term was damaged. A term that seems new may have writes under way in the
   * containers that exist, so none of them becomes old before the next start.
   */
  readonly #isTermInDoubt: boolean;
  /** The highest that was asked for. */
  #term: number;
  #beginning: Promise<void> | null = null;
  readonly #changes: Set<Promise<unknown>> = new Set();
  /**
   * Asked when the drive is full: true when it has found space, so that the fragment is stored
   * after all.
   */
  onFull: (() => Promise<boolean>) | null = null;
  /** How many more files this drive may keep open. */
  spareFiles: () => number = () => 0;
  /** Without it, background work does not yield. */
  queue: DiskQueue | null = null;
  /** All drives of a node share them. */
  fences: ShardFences = new ShardFences();
  /** Without those of background work, which may wait for their turn. */
  readonly stores: { begunCount: number; endedCount: number } = { begunCount: 0, endedCount: 0 };

  private constructor(io: Io, directory: string, numbers: ContainerNumbers, served: ServingTerm, isTermInDoubt: boolean) {
    this.#isTermInDoubt = isTermInDoubt;
    this.#io = io;
    this.#directory = directory;
    this.#numbers = numbers;
    this.#served = served;
    this.#term = served.term;
    const mustStayOpen = (container: number): boolean =>
      container === this.#new.current?.number || container === this.#old.current?.number || this.#writes.unsynced.has(container);
    this.#files = new ContainerFiles({ io, spareFiles: () => this.spareFiles(), mustStayOpen }, directory);
    this.#sealed = new SealedContainers(io, this.#files);
  }

  /** Of a --data directory. */
  static async open(io: Io, drive: string): Promise<Containers> {
    const directory = `${drive}/segments`;
    await io.makeDirectory(directory);
    const served = await readServingTerm(io, directory);
    const names = await io.list(drive);
    // The containers of the term may be gone: their numbers are not used for newer ones that would
    // then seem to be old.
    const numbers = await ContainerNumbers.open(io, drive, names, served.firstContainer);
    const containers = new Containers(io, directory, numbers, served, !served.isWhole && numbers.next > 1);
    const mark = sweepMarkIn(names);
    if (mark !== null && mark.below <= numbers.next) [containers.#mark, containers.#finalBelow] = [mark, mark.below];
    return containers;
  }

  /**
   * The serving node of this term may change fragments from now on, and those of earlier terms may
   * not.
   */
  beginTerm(term: number): Promise<void> {
    if (term < this.#term) return Promise.reject(this.#staleTerm(term));
    if (term === this.#served.term) return Promise.resolve();
    if (term === this.#term && this.#beginning !== null) return this.#beginning;
    this.#term = term;
    const before = this.#beginning ?? Promise.resolve();
    const begun = before
      .catch(() => undefined) // Heard by the one who asked for it.
      .then(() => this.#begin(term))
      .finally(() => {
        if (this.#beginning === begun) this.#beginning = null;
      });
    this.#beginning = begun;
    return begun;
  }

  async #begin(term: number): Promise<void> {
    if (term !== this.#term) throw this.#staleTerm(term);
    const firstOpen = await this.#endContainers();
    const firstContainer = this.#isTermInDoubt ? this.#served.firstContainer : firstOpen;
    const served: ServingTerm = { term, firstContainer, block: this.#served.block === 0 ? 1 : 0 };
    assert(term > this.#served.term, "the term on a drive only rises");
    assert(firstContainer >= this.#served.firstContainer, "a sealed container stays sealed");
    await writeServingTerm(this.#io, this.#directory, served, this.#served.term === 0);
    this.#served = served;
  }

  /** Nothing is stored any more below the number that it returns. */
  async #endContainers(): Promise<number> {
    await this.#endChanges();
    const firstOpen = await this.#inTurn(async () => {
      await Promise.all(this.#takeCurrent().map((one) => this.#files.use(one.number, () => this.#giveBackTail(one))));
      return this.#numbers.next;
    });
    // Leaders of shards have got places meanwhile.
    await this.#endChanges();
    return firstOpen;
  }

  #endChanges(): Promise<unknown> {
    const ended = Promise.allSettled(this.#changes);
    return this.queue?.hurry(ended) ?? ended;
  }

  #takeCurrent(): Current[] {
    const taken = [this.#new.current, this.#old.current].filter((one) => one !== null);
    this.#new.current = this.#old.current = null;
    return taken;
  }

  #staleTerm(term: number): CfsError {
    return new CfsError("STALE_HANDLE", `term ${term} has ended: ${this.#directory} works for the serving node of term ${this.#term}`);
  }

  /** Only the serving node of the latest term changes anything. */
  async #change<T>(term: WriterTerm, work: () => Promise<T>): Promise<T> {
    if (typeof term === "number" && (term !== this.#served.term || term !== this.#term)) throw this.#staleTerm(term);
    this.fences.admit(term);
    const change = work();
    this.#changes.add(change);
    try {
      return await change;
    } finally {
      this.#changes.delete(change);
    }
  }

  get #oldBelow(): number {
    return Math.max(this.#served.firstContainer, this.#finalBelow);
  }

  #mustBeOld(container: number): void {
    if (container >= this.#oldBelow) throw new CfsError("INVALID", `container ${container} is not from before this term`);
  }

  /** The sealed containers from `begin` on. A `sweeper` first seals those of earlier rosters. */
  async listOld(sweeper?: ShardTerm, begin = 0): Promise<number[]> {
    if (sweeper !== undefined) {
      this.fences.admit(sweeper);
      await this.beginTerm(sweeper.term);
    }
    return this.#sealed.list(begin, this.#oldBelow);
  }

  /** This and the next two are described in `FragmentDrive`. */
  async seal(lineage: number, sweeper: ShardTerm): Promise<Unswept> {
    this.fences.admit(sweeper);
    await this.beginTerm(sweeper.term);
    const isDue = !this.#isTermInDoubt && this.#numbers.next - this.#oldBelow >= resealCount;
    this.#finalBelow = Math.max(isDue ? await this.#endContainers() : 1, this.#oldBelow);
    return { begin: this.#mark?.lineage === lineage ? this.#mark.below : 1, end: this.#finalBelow };
  }

  strays(container: number, used: Bounds, sweeper: ShardTerm): Promise<number[] | null> {
    return this.#change(sweeper, () => {
      this.#mustBeFinal(container + 1);
      return this.#sealed.strays(container, used);
    });
  }

  markSwept(mark: SweepMark, sweeper: ShardTerm): Promise<void> {
    const write = async (): Promise<void> => {
      this.#mustBeFinal(mark.below);
      // A start that finds a mark takes the next number from the bound alone.
      await this.#inTurn(() => this.#numbers.sync());
      await this.#io.syncDirectory(this.#directory);
      await writeSweepMark(this.#io, dirname(this.#directory), mark);
      this.#mark = mark;
    };
    return this.#change(sweeper, () => this.#marking.run(write));
  }

  /** It fails when this node has started again since the seal. */
  #mustBeFinal(below: number): void {
    if (below > this.#finalBelow) throw new CfsError("AGAIN", `container ${below - 1} of ${this.#directory} is not sealed`);
  }

  /** Writes a fragment to the next free place. It is on stable storage when this resolves. */
  store(fragment: StorableFragment, term: WriterTerm, isBackground = false): Promise<ContainerPlace> {
    const isHeld = fragment instanceof HeldFragment;
    assert(!isHeld || !isBackground, "only users push fragments");
    const span = currentSpan()?.child("drive write", { drive: dirname(this.#directory), bytes: fragment.length });
    const storing = this.#change(term, () => {
      const lane = isBackground ? this.#old : this.#new;
      const { gathering } = lane;
      lane.unplacedBytes += fragment.length;
      const fits = gathering !== null && gathering.sizeBytes + fragment.length <= runBytesMax && lane.unplacedBytes <= unusedOf(lane);
      const run = fits && isHeld === gathering.held.length > 0 ? gathering : this.#beginRun(lane);
      const atBytes = run.sizeBytes;
      if (isHeld) run.held.push(fragment);
      else run.fragments.push(fragment);
      run.sizeBytes += fragment.length;
      return run.stored.then(({ container, offsetBytes }) => ({ container, offsetBytes: offsetBytes + atBytes }));
    });
    if (!isBackground) {
      const end = (): number => this.stores.endedCount++;
      this.stores.begunCount++;
      storing.then(end, end);
    }
    return spanning(span, this.queue?.use.watch(storing, 0, !isBackground) ?? storing);
  }

  /** As `store`, for one of many in a row. `onWritten` may give the fragment back early. */
  stream(fragment: Uint8Array, term: WriterTerm, onWritten: () => void): Promise<ContainerPlace> {
    const { queue } = this;
    if (queue?.use.mayBeDisk !== true) return this.store(fragment, term, true);
    return this.#change(term, async () => {
      const place = await this.#allocateOrMakeSpace(fragment.length, this.#old);
      await this.#files.use(place.container, (file) => queue.stream(file, fragment, place.offsetBytes, onWritten));
      return place;
    });
  }

  /** A run grows until the run before it is written. */
  #beginRun(lane: Lane): Run {
    const queue = lane === this.#old ? this.queue : null;
    const dueMs = queue?.dueMs ?? 0;
    const written = lane.lastWrite.then(async () => {
      if (lane.gathering === run) lane.gathering = null;
      const place = await this.#allocateOrMakeSpace(run.sizeBytes, lane).finally(() => (lane.unplacedBytes -= run.sizeBytes));
      if (run.held.length > 0) await this.#write(place, (file) => writeHeld(this.#io, file, run.held, place.offsetBytes));
      else if (queue === null) await this.write(place, ...run.fragments);
      else await this.#files.use(place.container, (file) => this.#storeQueued(queue, file, place, run, dueMs));
      return place;
    });
    const run: Run = {
      fragments: [],
      held: [],
      sizeBytes: 0,
      stored: queue ? written : written.then((place) => this.sync().then(() => place)),
    };
    lane.lastWrite = written.catch(() => undefined);
    return (lane.gathering = run);
  }

  /** Its sync has a turn of its own. Until then, the syncs of users leave the container out. */
  async #storeQueued(queue: DiskQueue, file: IoFile, place: ContainerPlace, run: Run, dueMs: number): Promise<void> {
    await queue.write(file, run.fragments, place.offsetBytes, dueMs);
    await queue.run(file, place.offsetBytes + run.sizeBytes, dueMs, () => {
      this.#writes.unsynced.add(place.container);
      return this.sync();
    });
  }

  async #allocateOrMakeSpace(sizeBytes: number, lane: Lane): Promise<ContainerPlace> {
    try {
      return await this.allocate(sizeBytes, lane);
    } catch (reason) {
      if (!lacksSpace(reason) || !(await this.onFull?.())) throw reason;
      return this.allocate(sizeBytes, lane);
    }
  }

  /** Set aside on the drive for fragments that are still to come. */
  get unusedBytes(): number {
    return unusedOf(this.#new) + unusedOf(this.#old);
  }

  /**
   * The next free place for `sizeBytes` bytes (a multiple of 4096, at most a container). Places are
   * handed out in order.
   */
  async allocate(sizeBytes: number, lane: Lane = this.#new): Promise<ContainerPlace> {
    assert(sizeBytes % pageBytes === 0 && sizeBytes > 0 && sizeBytes <= containerBytes, "a fragment fits a container");
    return await this.#inTurn(async () => {
      if (unusedOf(lane) < sizeBytes) await this.#changeContainer(sizeBytes, lane);
      const current = lane.current as Current;
      current.usedBytes += sizeBytes;
      assert(current.number >= this.#oldBelow, "nothing is stored in a container that a sweep may trim");
      assert(current.usedBytes <= current.sizeBytes, "a place lies in the prepared part of its container");
      return { container: current.number, offsetBytes: current.usedBytes - sizeBytes };
    });
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const turn = this.#allocating.then(work);
    this.#allocating = turn.catch(() => undefined);
    return turn;
  }

  /** Prepared space counts as free for all data. So on a nearly full drive the lanes share it. */
  async #changeContainer(neededBytes: number, lane: Lane): Promise<void> {
    const [last, other] = [lane.current, lane === this.#new ? this.#old : this.#new];
    const isShared = unusedOf(other) >= neededBytes && (await this.#io.freeBytes(this.#directory)) * freeShareMax < containerBytes;
    if (isShared) [lane.current, other.current] = [other.current, null];
    else await this.#beginContainer(neededBytes, lane);
    if (last) await this.#giveBackTail(last);
    this.#files.evict();
  }

  async #beginContainer(neededBytes: number, lane: Lane): Promise<void> {
    const number = this.#numbers.take();
    const path = this.#files.pathOf(number);
    const file = await this.#io.open(path, { ...openPlain, direct: true, create: true, exclusive: true, lifetime: lane.lifetime });
    let sizeBytes = 0;
    try {
      sizeBytes = await this.#preallocate(file, neededBytes);
      await this.#numbers.sync();
      await this.#io.syncDirectory(this.#directory);
    } catch (reason) {
      await this.#io.close(file);
      await this.#io.unlink(path);
      throw reason;
    }
    lane.current = { number, file, sizeBytes, usedBytes: 0 };
    this.#files.add(number, file);
  }

  /**
   * Reserves a part of what the drive has free, at most a whole container; NO_SPACE when not even
   * `neededBytes` fit.
   */
  async #preallocate(file: IoFile, neededBytes: number): Promise<number> {
    const leastBytes = Math.max(neededBytes, containerBytesMin);
    const shareBytes = (await this.#io.freeBytes(this.#directory)) * freeShareMax;
    let sizeBytes = containerBytes;
    while (sizeBytes > shareBytes && sizeBytes > leastBytes) sizeBytes = Math.max(leastBytes, sizeBytes / 2);
    for (; ; sizeBytes = Math.max(leastBytes, sizeBytes / 2)) {
      try {
        await this.#io.allocate(file, 0, sizeBytes);
        return sizeBytes;
      } catch (reason) {
        if (!lacksSpace(reason) || sizeBytes === leastBytes) throw reason;
        // What was reserved before the drive was full goes back.
        await this.#io.truncate(file, 0);
      }
    }
  }

  /** The preallocated rest of a full container goes back to the drive's file system. */
  async #giveBackTail(full: Current): Promise<void> {
    if (full.usedBytes < full.sizeBytes) await this.#io.truncate(full.file, full.usedBytes);
  }

  write(place: ContainerPlace, ...views: Uint8Array[]): Promise<void> {
    return this.#write(place, (file) => this.#io.write(file, views, place.offsetBytes));
  }

  async #write(place: ContainerPlace, write: (file: IoFile) => Promise<void>): Promise<void> {
    await this.#files.use(place.container, write);
    this.#writes.unsynced.add(place.container);
  }

  /**
   * Reads `target.length` bytes at `offsetBytes` of the fragment's place; a short read is CORRUPT.
   */
  async read(place: ContainerPlace, offsetBytes: number, target: Uint8Array, isBackground = false): Promise<void> {
    const span = currentSpan()?.child("drive read", { drive: dirname(this.#directory), bytes: target.length });
    const reading = this.#files.use(place.container, (file) => {
      if (isBackground && this.queue !== null) return this.queue.read(file, target, place.offsetBytes + offsetBytes);
      const request = this.#io.read(file, target, place.offsetBytes + offsetBytes);
      return this.queue?.use.watch(request, target.length, true) ?? request;
    });
    const count = await spanning(span, reading);
    if (count < target.length) {
      throw new CfsError(
        "CORRUPT",
        `${this.#files.pathOf(place.container)} ends at ${place.offsetBytes + offsetBytes + count}, inside a fragment`,
      );
    }
  }

  /** The folder of the containers, for drive threads. It is closed with the drive. */
  folder(): Promise<IoFile> {
    return this.#files.folder();
  }

  /** The file of a container that is open now. It can be closed at any time. */
  openFile(container: number): Promise<IoFile> | undefined {
    return this.#files.ifOpen(container);
  }

  /** Gives the space of a fragment back. Harmless when it is gone already. */
  async free({ container, offsetBytes }: ContainerPlace, sizeBytes: number, term: WriterTerm): Promise<void> {
    const isFinal = (): boolean => container < this.#finalBelow;
    await this.#change(term, () => this.#sealed.punch(container, offsetBytes, sizeBytes, isFinal)).catch(nullIfMissing);
  }

  /** Cuts an old container to `usedBytes`, or removes it when nothing in it is used. */
  async trim(container: number, usedBytes: number, term: WriterTerm): Promise<void> {
    assert(Number.isSafeInteger(usedBytes) && usedBytes >= 0, "a container is cut to a known length");
    await this.#change(term, async () => {
      this.#mustBeOld(container);
      await this.#sealed.trim(container, usedBytes);
      if (container < this.#finalBelow) await this.#sealed.settle(container);
    }).catch(nullIfMissing);
  }

  /** Resolves when every write that completed before the call is on stable storage. */
  sync(): Promise<void> {
    return this.#writes.sync();
  }

  async close(): Promise<void> {
    await Promise.allSettled([this.#beginning]);
    await this.#endChanges();
    await this.#allocating;
    for (const one of this.#takeCurrent()) await this.#giveBackTail(one).catch(() => undefined);
    await this.#files.close();
  }
}
