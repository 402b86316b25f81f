/**
 * Rebuilds fragments on the node that is to store them. That node reads the other fragments from
 * their nodes and decodes, so all survivors work at once and no byte passes the serving node.
 *
 * It works in the term of the serving node that asks, so the drives reject it together with that
 * node. Only the serving node publishes the new place.
 *
 * Invariant: a rebuild waits for sums, a sum for reads, and a read only for a drive. Each of them
 * has a limit of its own, so nodes that help each other never wait in a cycle.
 */
import type { RebuildRequest, Summand, SumReply, SumRequest } from "@cfs/api";
import { CfsError, Periodic, smallBudget } from "@cfs/core";
import type { Budget, SegmentId } from "@cfs/core";
import { payloadPool, RemoteNode } from "@cfs/drives";
import { shardCountMax, shardOfSegment } from "@cfs/namespace";
import type { FragmentPlace, Segment } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import {
  ByteBudget,
  fragmentBlockBytes,
  fragmentBlocksMax,
  isWide,
  LocalDrive,
  mix,
  nativeCodec,
  pooledBytes,
  SegmentStore,
  termByShard,
} from "@cfs/storage";
import type { FragmentDrive } from "@cfs/storage";
import type { DriveTableParts } from "../../io/placement/drive-table.ts";
import { FragmentSum, sumFragment } from "./partial-sums.ts";

export interface RebuilderParts extends Pick<DriveTableParts, "io" | "own" | "connectDrives" | "clock" | "logger"> {
  readonly clusterId: string;
  readonly budget?: Budget;
  /** The number of this node. */
  readonly self: number;
  /** Calls `sum` of another node, within a time limit. */
  readonly sumAt: (node: number, request: SumRequest) => Promise<SumReply>;
}

/** Streams to other nodes are closed when no rebuild has begun for so long. */
const idleMs = 30_000;
/** After this time, a rebuild that has enough other sources does without a frozen node. */
const connectMs = 1_000;
/** Three usual rebuilds. With fewer, the sources would wait for their next request. */
const readBytesMin = 15 << 20;
/** Small fragments cost seeks and messages too. */
const costBytesMin = 512 << 10;

interface Link {
  readonly remote: RemoteNode;
  /** The node has answered, or could not be reached. */
  readonly tried: Promise<void>;
  /** The same, or `connectMs` have passed. */
  readonly soon: Promise<void>;
}

export class Rebuilder {
  readonly #parts: RebuilderParts;
  readonly #nodes = new Map<number, Link>();
  /** Fragments that are being computed, and written. Those that wait for a sync hold no memory. */
  readonly #reads: ByteBudget;
  readonly #writes: ByteBudget;
  /** Of plain memory for sums, and of the pool for the fragments of wide segments. */
  readonly #sums: ByteBudget;
  readonly #buffers: ByteBudget;
  readonly #idle: Periodic;
  /** Of the streams. */
  #term: number = termByShard;
  #isUsed = false;
  #isClosed = false;
  /** Since the start of this node. */
  rebuiltBytes = 0;
  /** Of the partial sums that other nodes have got from this one. */
  summedBytes = 0;

  constructor(parts: RebuilderParts) {
    this.#parts = parts;
    const { windowBytes } = parts.budget ?? smallBudget;
    [this.#reads, this.#writes] = [new ByteBudget(Math.max(readBytesMin, (2 * windowBytes) / 3)), new ByteBudget(windowBytes / 3)];
    [this.#sums, this.#buffers] = [new ByteBudget(windowBytes), new ByteBudget(windowBytes)];
    this.#idle = new Periodic(parts, { intervalMs: idleMs, failure: "closing the streams of a rebuild failed" }, async () => {
      if (this.#isUsed) this.#isUsed = false;
      else await this.#disconnect();
    });
  }

  async rebuild(request: RebuildRequest, signal?: AbortSignal): Promise<FragmentPlace> {
    const segment = segmentOf(request, [request]);
    const { fragment, to } = request;
    this.#idle.start();
    const costBytes = (isWide(segment) ? 2 : segment.k + 1) * pooledBytes(segment.fragmentBytes);
    const { stored } = await this.#reads.run(Math.max(costBytes, costBytesMin), async () => {
      signal?.throwIfAborted();
      const store = await this.#open(request);
      const target = store.drive(to);
      if (target === null) throw new CfsError("NO_DEVICE", `drive ${to} is not in service on its node`);
      const whole = await (isWide(segment) ? this.#rebuildWide(store, request, signal) : store.fragmentFor(segment, fragment, to));
      const by = store.termOf(segment.id);
      return this.#beginWrite(whole, (onWritten) =>
        target instanceof LocalDrive ? target.stream(whole, by, onWritten) : target.store(whole, true, by),
      );
    });
    const place = await stored;
    this.rebuiltBytes += segment.fragmentBytes;
    return place;
  }

  /** Resolves when the write has begun. It gives the buffer back to the pool. */
  #beginWrite(whole: Uint8Array, write: (onWritten: () => void) => Promise<FragmentPlace>): Promise<{ stored: Promise<FragmentPlace> }> {
    return new Promise((resolve, reject) => {
      const hold = async (): Promise<void> => {
        const written = Promise.withResolvers<void>();
        const stored = write(written.resolve);
        resolve({ stored });
        await Promise.race([written.promise, Promise.allSettled([stored])]);
        this.#parts.io.pool.give(whole);
      };
      this.#writes.run(pooledBytes(whole.length), hold).catch(reject);
    });
  }

  async #rebuildWide(store: SegmentStore, request: RebuildRequest, signal?: AbortSignal): Promise<Uint8Array> {
    const { io, self, logger } = this.#parts;
    const { places, to } = request;
    const sources = places.flatMap(({ drive, container }, fragment) => {
      const node = store.drive(drive)?.node;
      return node === undefined || drive === to || container === 0 ? [] : { fragment, node, isHere: store.isHere(drive) };
    });
    // A helper may reach a drive that this node does not reach.
    sources.sort((one, other) => Number(other.isHere) - Number(one.isHere));
    const sumAt = (node: number, summands: readonly Summand[]): Promise<SumReply> => {
      signal?.throwIfAborted();
      const drives = request.drives.filter(({ index }) => summands.some(({ fragment }) => places[fragment]?.drive === index));
      const rebuild = { ...request, drives };
      return node === self ? this.#sum(rebuild, summands) : this.#parts.sumAt(node, { rebuild, summands });
    };
    const whole = await sumFragment({ self, sumAt, logger }, request, sources);
    // Nobody would publish or free the fragment.
    signal?.throwIfAborted();
    const copy = await io.pool.takeOrWait(whole.length);
    copy.set(whole);
    return copy;
  }

  /** Helps another node with a rebuild. */
  async sum({ rebuild, summands }: SumRequest, signal?: AbortSignal): Promise<SumReply> {
    if (!rebuild) throw new CfsError("INVALID", "the request for a sum names no segment");
    if (this.#isClosed) throw new CfsError("UNREACHABLE", "this node stops");
    this.#idle.start();
    const reply = await this.#sum(rebuild, summands, signal);
    this.summedBytes += reply.sum.length;
    return reply;
  }

  async #sum(request: RebuildRequest, summands: readonly Summand[], signal?: AbortSignal): Promise<SumReply> {
    const segment = segmentOf(request, [request, ...summands]);
    const store = await this.#open(request);
    return this.#sums.run(segment.fragmentBytes, async () => {
      signal?.throwIfAborted();
      const [sum, unreadable] = [new FragmentSum(request), [] as number[]];
      const add = ({ fragment, weight }: Summand): Promise<void> =>
        store
          .checkFragment(segment, fragment, (payload, header) => sum.add(payload, header, weight))
          .catch((reason: unknown) => {
            if (CfsError.from(reason).code === "STALE_HANDLE") throw reason;
            unreadable.push(fragment);
          });
      await Promise.all(summands.map((one) => this.#buffers.run(pooledBytes(segment.fragmentBytes), () => add(one))));
      return { sum: unreadable.length === 0 ? sum.seal() : new Uint8Array(0), unreadable };
    });
  }

  /** A store on the drives of the request, in its term. */
  async #open(request: RebuildRequest): Promise<SegmentStore> {
    const { term: roster, leader, segment, drives } = request;
    this.#isUsed = true;
    const { io, own, logger, clusterId } = this.#parts;
    const shard = shardOfSegment(segment as SegmentId);
    if (shard >= shardCountMax) throw new CfsError("INVALID", `no shard has a segment ${segment}`);
    const by = leader > 0 ? { shard, node: leader, term: roster } : undefined;
    const term = by === undefined ? roster : termByShard;
    own.containers.fences.admit(by ?? roster);
    if (by === undefined ? term > this.#term : term !== this.#term) {
      this.#term = term;
      await this.#disconnect();
    }
    if (term !== this.#term || this.#isClosed) throw new CfsError("STALE_HANDLE", `term ${roster} has ended on this node`);
    const store = new SegmentStore({ pool: io.pool, codec: nativeCodec, logger, clusterId, orderOf: orderFor(request) });
    store.termOf = () => by;
    for (const drive of await Promise.all(drives.map((one) => this.#drive(one, term)))) if (drive !== null) store.addDrive(drive);
    const links = drives.flatMap(({ node }) => this.#nodes.get(node) ?? []);
    await Promise.all(links.map(({ soon }) => soon));
    const sourceCount = request.places.filter(
      ({ drive, container }) => drive !== request.to && container !== 0 && store.isHere(drive),
    ).length;
    if (sourceCount < request.k) await Promise.all(links.map(({ tried }) => tried));
    return store;
  }

  async #drive({ index, id, node }: RebuildRequest["drives"][number], term: number): Promise<FragmentDrive | null> {
    const { own, self, io, connectDrives, clock, logger, clusterId } = this.#parts;
    if (node === self) {
      const containers = own.containers.get(id);
      return containers === null ? null : LocalDrive.open(containers, { index, node, term });
    }
    let link = this.#nodes.get(node);
    if (link === undefined) {
      const { release } = payloadPool(io.pool);
      const parts = { connect: (signal: AbortSignal) => connectDrives(node, signal), pool: io.pool, release, crc32c, clock, logger };
      const remote = new RemoteNode(parts, { node, clusterId, term }, () => undefined);
      const [tried, late] = [remote.open(), Promise.withResolvers<void>()];
      const soon = Promise.race([tried, late.promise]).finally(clock.after(connectMs, late.resolve));
      this.#nodes.set(node, (link = { remote, tried, soon }));
    }
    return link.remote.add({ index, id });
  }

  async #disconnect(): Promise<void> {
    const nodes = [...this.#nodes.values()];
    this.#nodes.clear();
    await Promise.all(nodes.map(({ remote }) => remote.close()));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#idle.close();
    await this.#disconnect();
  }
}

/** The fragments of a container have the same sources, which then read without gaps. */
function orderFor({ places, fragment }: RebuildRequest): (drive: number) => number {
  return (drive) => mix(drive, places[fragment]?.container ?? 0);
}

/** INVALID unless such a segment can exist, and has the `used` fragments. */
function segmentOf(
  { segment, generation, k, fragmentBytes, places }: RebuildRequest,
  used: readonly { readonly fragment: number }[],
): Segment {
  for (const { fragment } of used)
    if (k < 1 || k > places.length || fragment >= places.length)
      throw new CfsError("INVALID", `a segment of ${places.length} fragments, ${k} of them data, has no fragment ${fragment} to rebuild`);
  const blockCount = fragmentBytes / fragmentBlockBytes;
  if (!Number.isInteger(blockCount) || blockCount < 1 || blockCount > fragmentBlocksMax)
    throw new CfsError("INVALID", `a fragment has 1 to ${fragmentBlocksMax} whole blocks, and not ${fragmentBytes} bytes`);
  const content = { segmentBytes: 0, chunks: [], liveBytes: 0, isShared: false };
  return { id: segment as SegmentId, generation, k, m: places.length - k, fragmentBytes, places: [...places], ...content };
}
