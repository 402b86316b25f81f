/**
 * The part of the serving node in a direct write (docs/internals/direct-writes.md). It chooses
 * number, layout and drives, orders the nodes to store what the mount has pushed, and checks it.
 *
 * Invariant: the record of the segment has only what this node has chosen or other nodes have
 * reported. All k+m fragments are stored, or none stays. `SegmentWriter` deals with every trouble.
 */
import { assert, CfsError } from "@cfs/core";
import type { Clock, InodeNumber, Logger, Random, SegmentId } from "@cfs/core";
import { isFaultOfDrive, pushWaitMs, RemoteDrive } from "@cfs/drives";
import type { FragmentInbox, Receipt, StoreOrder } from "@cfs/drives";
import { allottedBytesMax } from "@cfs/session";
import type { AllottedSegment, MountSegments, PushedSegment } from "@cfs/session/server";
import { checkedTable, checkParity, decodeOrigin, fragmentBlockBytes, LocalDrive, whenStragglersAreLate } from "@cfs/storage";
import type { ExpectedSegment, FragmentDigest, FragmentDrive, Target } from "@cfs/storage";
import type { Goals } from "../placement/goals.ts";
import { describeSegment } from "./segment-writer.ts";
import type { SegmentWriterParts } from "./segment-writer.ts";

export interface PushedSegmentsParts extends Pick<SegmentWriterParts, "store" | "unnamed" | "nextSegment" | "newStamp"> {
  readonly goals: Pick<Goals, "fresh" | "forStream">;
  readonly inbox: FragmentInbox;
  /** Where mounts reach a node; null if that is not known. */
  readonly addressOf: (node: number) => string | null;
  /** The cluster has no other node. */
  readonly isSingle: () => boolean;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

const secretBytes = 16;
/** A mount sends at most so many bytes for each byte of a file. That allows 4+3, and not 2+2. */
const growthMax = 1.75;
/** With its header, gaps and table, such a fragment fits a buffer of 4 MiB. */
const streamFragmentBytes = 3.5 * (1 << 20);
/** Full drives free the garbage of a segment only if their reserves can take a copy of it. */
const streamReserveBytesMin = 128 << 20;

export class PushedSegments implements MountSegments {
  readonly #parts: PushedSegmentsParts;

  constructor(parts: PushedSegmentsParts) {
    this.#parts = parts;
  }

  allot(ino: InodeNumber, wantedBytes: number, kin: readonly InodeNumber[] = [ino]): AllottedSegment {
    const { store, goals, nextSegment, addressOf, random } = this.#parts;
    const isOpen = wantedBytes > allottedBytesMax;
    const isLarge = isOpen && this.#hasRoomForStreams;
    const target = isLarge ? goals.forStream(ino) : goals.fresh(kin.map((one) => ({ ino: one })));
    const rawBytes = Math.min(wantedBytes, Math.max(allottedBytesMax, isLarge ? target.k * streamFragmentBytes : 0));
    const layout = { k: target.k, m: target.m };
    if (layout.k + layout.m > growthMax * layout.k) throw unfit();
    const segment = nextSegment(ino);
    const drives = (store.planner.choose(target, segment) ?? []).flatMap((index) => store.drive(index) ?? []);
    const isSingle = this.#parts.isSingle();
    // A single server need not know its own address.
    const addresses = drives.flatMap(({ node }) => addressOf(node) ?? (isSingle ? "" : []));
    const secrets = Buffer.allocUnsafe(2 * secretBytes);
    random.bytes(secrets);
    const token = secrets.toString("hex", 0, secretBytes);
    const expected = { segment, ...layout, rawBytes, seed: secrets.subarray(secretBytes) };
    const places = drives.map(({ index }) => ({ drive: index, container: 1 }));
    if (addresses.length < layout.k + layout.m) throw unfit();
    if (!isSingle && store.planner.tolerance({ id: segment, ...layout, places }).nodes < 1) throw unfit();
    const openBytes = isOpen ? rawBytes : undefined;
    return { token, segment, ...layout, addresses, openBytes, store: () => this.#store(token, expected, drives, target, isOpen) };
  }

  get #hasRoomForStreams(): boolean {
    const { planner, rooms } = this.#parts.store;
    return planner.writable.every(
      ({ index }) => !rooms.fullnessOf(index).isTight && (rooms.measured.get(index)?.reserveBytes ?? 0) >= streamReserveBytesMin,
    );
  }

  async #store(
    token: string,
    expected: ExpectedSegment,
    drives: readonly FragmentDrive[],
    { hasOwnCode }: Target,
    isOpen: boolean,
  ): Promise<PushedSegment> {
    const { store, unnamed } = this.#parts;
    const id = expected.segment as SegmentId;
    // A drain that has begun since the allotment knows nothing of this segment.
    if (!drives.every((drive) => store.drive(drive.index) === drive && store.isWritable(drive.index))) throw unfit();
    const stamp = this.#parts.newStamp(id);
    unnamed.add(id);
    const storing = drives.map((drive, index) => this.#order(drive, { ...expected, token, index }));
    const free = (): void => this.#free(id, storing);
    try {
      const receipts = await this.#inTime(storing, drives);
      const digests = receipts.map(({ digest }) => digest);
      const { pieces } = checkedTable(digests, expected, isOpen);
      this.checkParity(digests, expected);
      const { fragmentBytes, segmentBytes } = digests[0] as FragmentDigest;
      const chunks = pieces.flatMap((one, piece) =>
        one.chunks.map(({ rawBytes, storedOffset, storedBytes, codec }) => ({
          piece,
          rawBytes,
          storedOffsetBytes: storedOffset,
          storedBytes,
          codec,
        })),
      );
      const origins = pieces.map(({ origin, rawBytes }) => ({ ...decodeOrigin(origin), lengthBytes: rawBytes }));
      const segment = { id, k: expected.k, m: expected.m, fragmentBytes, segmentBytes, places: receipts.map(({ place }) => place) };
      store.counts.fragmentsWritten += drives.length;
      store.counts.bytesWritten += drives.length * (fragmentBytes + fragmentBlockBytes);
      return { ...describeSegment({ ...segment, stamp, ...(hasOwnCode && { hasOwnCode }) }, chunks, pieces.length), origins, free };
    } catch (reason) {
      free();
      throw CfsError.from(reason).code === "STALE_HANDLE"
        ? new CfsError("AGAIN", "the shard has another leader", { cause: reason })
        : reason;
    }
  }

  /** The simulator plants a bug here. */
  checkParity: typeof checkParity = checkParity;

  async #order(drive: FragmentDrive, order: StoreOrder): Promise<Receipt> {
    const { store, inbox } = this.#parts;
    store.onSpent?.(drive.index, Math.ceil(order.rawBytes / order.k) + 2 * fragmentBlockBytes);
    const by = store.termOf(order.segment);
    if (drive instanceof RemoteDrive) return await drive.storePushed(order, by);
    assert(drive instanceof LocalDrive, "a drive is on this node or on another one");
    // A drive reports a failed sync only once, so no later write would find it.
    const failed = (reason: unknown): never => {
      const error = CfsError.from(reason);
      if (isFaultOfDrive(error)) store.driveFailed(drive.index, error);
      throw error;
    };
    return await inbox.store(order, (one) => drive.store(one, false, by).catch(failed));
  }

  /** The mount may be the cause of a delay, so no drive counts as slow for it. */
  #inTime(storing: readonly Promise<Receipt>[], drives: readonly FragmentDrive[]): Promise<Receipt[]> {
    const { store, clock } = this.#parts;
    const hasDisk = drives.some(({ index }) => store.isDiskBesideSsds(index));
    const { promise, resolve, reject } = Promise.withResolvers<Receipt[]>();
    const giveUp = (): void => reject(new CfsError("TIMED_OUT", "a node did not store its fragment in time"));
    const beganMs = clock.monotonicMs();
    const cancels = [clock.after(2 * pushWaitMs, giveUp)];
    let storedCount = 0;
    const counted = storing.map(async (one, at) => {
      const receipt = await one;
      const nowMs = clock.monotonicMs();
      const mostMs = nowMs - beganMs;
      store.noteStored(drives[at]?.index ?? -1, mostMs, nowMs);
      // A single server would wait for the same drive again.
      if (++storedCount > storing.length / 2 && cancels.length === 1 && !this.#parts.isSingle())
        cancels.push(whenStragglersAreLate(clock, { mostMs, usualMs: store.usualDelay.ms(nowMs), hasDisk }, giveUp));
      return receipt;
    });
    Promise.all(counted).then(resolve, reject);
    return promise.finally(() => cancels.splice(0).forEach((cancel) => cancel()));
  }

  /** Also frees the fragments that are stored later. */
  #free(id: SegmentId, storing: readonly Promise<Receipt>[]): void {
    const { store, unnamed, logger } = this.#parts;
    unnamed.delete(id);
    for (const one of storing) {
      one
        .then(({ place, digest }) => store.free(place, digest.fragmentBytes, id))
        .catch((reason: unknown) =>
          logger.debug("an unused fragment may stay until the next sweep", { reason: CfsError.from(reason).message }),
        );
    }
  }
}

function unfit(): CfsError {
  return new CfsError("AGAIN", "too few nodes take new data");
}
