/**
 * Packs large writes into segments and pushes the fragments to their nodes, so that the data does
 * not pass the serving node (docs/internals/direct-writes.md).
 *
 * Invariant: this is only a shortcut. The session keeps each write until it is durable, and sends
 * it to the serving node if anything fails here.
 */
import { BackOff, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { packSegment } from "@cfs/native";
import type { PayloadPool } from "@cfs/rpc";
import { allottedBytesMax, groupThresholds } from "@cfs/session";
import type { Allotment, GroupThresholds } from "@cfs/session";
import type { OutgoingSegment, SegmentPiece, SegmentSender, SentSegment, SessionClient } from "@cfs/session/client";
import { ByteBudget, fragmentBlockBytes, NativePacker } from "@cfs/storage/reading";
import type { BlockLink } from "./block-link.ts";
import { BlockLinks } from "./block-links.ts";
import type { BlockLinksParts } from "./block-links.ts";
import { StreamAllotments } from "./stream-allotments.ts";

export interface DirectWritesParts extends BlockLinksParts {
  readonly remote: Pick<SessionClient, "allot" | "storeAllotted" | "clusterId" | "hasOthers" | "takesStreams" | "takesFiles" | "backlog">;
  /** For fragments. Reads would push these large buffers out of a shared pool. */
  readonly packMemory: PayloadPool;
  /** HOST:PORT at which a single server takes streams. Default: it packs all writes itself. */
  readonly singleAddress?: string | undefined;
  /** Default: packs on another thread. */
  readonly pack?: typeof packSegment;
}

type Pieces = readonly SegmentPiece[];

/** The fragments of a segment, each of `sizeBytes`, with the link to the node of each. */
interface Packed {
  readonly token: string;
  readonly links: readonly BlockLink[];
  readonly fragments: Uint8Array;
  readonly sizeBytes: number;
}

/** File data that is being packed and stored, for all serving nodes together. */
const busyBytesMax = 56 << 20;
/** After a failure, writes go through the serving node. The time doubles if it is soon repeated. */
const restMsMin = 1_000;
const restMsMax = 64_000;
const calmMs = 10_000;

export class DirectWrites implements SegmentSender {
  readonly groupBytesMin: number;
  readonly #writeBytesMin: number;
  readonly #parts: DirectWritesParts;
  /** Reads have streams of their own, because a node may pause these. */
  readonly #links: BlockLinks;
  readonly #packer: NativePacker;
  readonly #allotments: StreamAllotments;
  readonly #budget = new ByteBudget(busyBytesMax);
  readonly #rests = new BackOff(restMsMin, restMsMax);
  #restEndsMs = Number.NEGATIVE_INFINITY;
  #lastReason = "";
  /** Since the start of the mount. */
  writtenBytes = 0;

  constructor(parts: DirectWritesParts, options: GroupThresholds = groupThresholds) {
    const { packMemory: memory, remote, pack } = parts;
    this.#parts = parts;
    this.groupBytesMin = options.groupBytesMin;
    this.#writeBytesMin = options.writeBytesMin;
    this.#links = new BlockLinks(parts);
    this.#packer = new NativePacker(
      { takeOrWait: async (lengthBytes) => memory.allocate(lengthBytes), give: (buffer) => memory.release(buffer) },
      remote.clusterId,
      pack,
    );
    this.#packer.outBytesMax = Infinity;
    this.#allotments = new StreamAllotments(parts);
  }

  streamBytesOf(ino: InodeNumber): number {
    return this.#allotments.bytesOf(ino);
  }

  get #isResting(): boolean {
    return this.#parts.clock.monotonicMs() < this.#restEndsMs;
  }

  get takesFiles(): boolean {
    const { remote } = this.#parts;
    return remote.hasOthers && remote.takesFiles && !this.#isResting;
  }

  takes({ offsetBytes, lengthBytes, isShared }: Parameters<SegmentSender["takes"]>[0]): boolean {
    const { remote, singleAddress } = this.#parts;
    // More files may follow one that begins.
    if (offsetBytes === 0 && this.takesFiles) return true;
    if (remote.hasOthers) return (lengthBytes >= this.#writeBytesMin || isShared === true) && !this.#isResting;
    return (
      lengthBytes >= this.#writeBytesMin && isShared !== true && singleAddress !== undefined && remote.takesStreams && !this.#isResting
    );
  }

  send(segments: readonly OutgoingSegment[], signal: AbortSignal): Promise<SentSegment[]> {
    const attempt = async <Result>(step: () => Promise<Result>): Promise<Result | null> => {
      try {
        return signal.aborted || this.#isResting ? null : await step();
      } catch (reason) {
        if (!signal.aborted) this.#rest(CfsError.from(reason));
        return null;
      }
    };
    return this.#budget.run(bytesOf(segments.flatMap(({ pieces }) => pieces)), async () => {
      const allotments = await Promise.all(segments.map(({ pieces, kin }) => attempt(() => this.#allotments.take(pieces, signal, kin))));
      const waiting: { readonly segment: OutgoingSegment; readonly packed: Packed | null }[] = [];
      const stored: Promise<SentSegment>[] = [];
      for (const [at, segment] of segments.entries()) {
        const { pieces } = segment;
        const allotment = allotments[at] ?? null;
        waiting.push({ segment, packed: allotment && (await attempt(() => this.#pack(pieces, allotment))) });
        // Small segments leave together, so that each node wakes once.
        if (at + 1 < segments.length && bytesOf(pieces) <= allottedBytesMax) continue;
        const pushed = waiting.splice(0).map((one) => ({ ...one, token: one.packed && this.#push(one.packed, signal) }));
        stored.push(...pushed.map(async ({ token, segment: own }) => (token === null ? null : attempt(() => this.#store(own, token)))));
      }
      return Promise.all(stored);
    });
  }

  async #pack(pieces: Pieces, { token, segment, k, m, addresses: named }: Allotment): Promise<Packed> {
    const { remote, singleAddress } = this.#parts;
    const addresses = remote.hasOthers ? named : named.map((address) => singleAddress ?? address);
    const links = addresses.map((address) => this.#links.to(address));
    const away = links.findIndex((link) => !link.isHere);
    if (away >= 0) throw new CfsError("UNREACHABLE", `the mount does not reach ${addresses[away]}`);
    const { fragments, fragmentBytes } = await this.#packer.pack(pieces, { id: segment, generation: 1, k, m, isHashed: false });
    return { token, links, fragments, sizeBytes: fragmentBlockBytes + fragmentBytes };
  }

  #push({ token, links, fragments, sizeBytes }: Packed, signal: AbortSignal): string | null {
    const { packMemory: memory } = this.#parts;
    // After the end of the session the memory of the pieces can hold other data.
    if (signal.aborted || this.#isResting) {
      memory.release(fragments);
      return null;
    }
    let unsentCount = links.length;
    const sent = (): void => (--unsentCount === 0 ? memory.release(fragments) : undefined);
    links.forEach((link, index) => link.push({ token, index }, fragments.subarray(index * sizeBytes, (index + 1) * sizeBytes), sent));
    return token;
  }

  async #store({ pieces, joined }: OutgoingSegment, token: string): Promise<SentSegment> {
    const { remote } = this.#parts;
    const isTaken = await remote.storeAllotted(inodeOf(pieces), token, remote.takesStreams ? joined : undefined);
    this.writtenBytes += bytesOf(pieces);
    return isTaken || token;
  }

  #rest({ message: reason }: CfsError): void {
    const { clock, logger } = this.#parts;
    if (this.#isResting) return;
    this.#allotments.forget();
    if (clock.monotonicMs() >= this.#restEndsMs + calmMs) this.#rests.reset();
    this.#restEndsMs = clock.monotonicMs() + this.#rests.next();
    if (reason !== this.#lastReason) logger.info("large writes go through the serving node for a while", { reason });
    this.#lastReason = reason;
  }

  close(): Promise<void> {
    return this.#links.close();
  }
}

function bytesOf(pieces: Pieces): number {
  return pieces.reduce((sum, { lengthBytes }) => sum + lengthBytes, 0);
}

function inodeOf(pieces: Pieces): InodeNumber {
  return (pieces[0] as SegmentPiece).ino;
}
