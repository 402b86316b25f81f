/**
 * Rebuilds fragments on the node that is to store them. That node reads the other fragments from
 * their nodes and decodes, so all survivors work at once and no byte passes the serving node.
 *
 * It works in the term of the serving node that asks, so the drives reject it together with that
 * node. Only the serving node publishes the new place.
 */
import type { RebuildRequest } from "@cfs/api";
import { CfsError, Periodic, Serial } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import { payloadPool, RemoteNode } from "@cfs/drives";
import type { FragmentPlace, Segment } from "@cfs/namespace";
import { crc32c } from "@cfs/native";
import { isWide, LocalDrive, nativeCodec, SegmentStore } from "@cfs/storage";
import type { FragmentDrive } from "@cfs/storage";
import type { DriveTableParts } from "../drive-table.ts";

export interface RebuilderParts extends Pick<DriveTableParts, "io" | "own" | "connectDrives" | "clock" | "logger"> {
  readonly clusterId: string;
  /** The number of this node. */
  readonly self: number;
}

/** Streams to other nodes are closed when no rebuild has begun for so long. */
const idleMs = 30_000;
/** Each needs k+2 buffers of the pool, which writes need too. */
const inParallel = 4;

export class Rebuilder {
  readonly #parts: RebuilderParts;
  readonly #nodes = new Map<number, RemoteNode>();
  readonly #lanes = Array.from({ length: inParallel }, () => new Serial());
  readonly #idle: Periodic;
  #term = 0;
  #begunCount = 0;
  #seenCount = 0;
  #isClosed = false;
  /** Since the start of this node. */
  rebuiltBytes = 0;

  constructor(parts: RebuilderParts) {
    this.#parts = parts;
    this.#idle = new Periodic(parts, { intervalMs: idleMs, failure: "closing the streams of a rebuild failed" }, async () => {
      if (this.#seenCount === this.#begunCount) await this.#disconnect();
      this.#seenCount = this.#begunCount;
    });
  }

  rebuild(request: RebuildRequest, signal?: AbortSignal): Promise<FragmentPlace> {
    const { k, fragment, places } = request;
    if (k < 1 || k > places.length || fragment >= places.length)
      return Promise.reject(
        new CfsError("INVALID", `a segment of ${places.length} fragments, ${k} of them data, has no fragment ${fragment} to rebuild`),
      );
    this.#idle.start();
    const lane = this.#begunCount++ % inParallel;
    return (this.#lanes[isWide({ ...request, m: places.length - k }) ? 0 : lane] as Serial).run(() => {
      signal?.throwIfAborted();
      return this.#rebuild(request);
    });
  }

  async #rebuild({
    term,
    segment: id,
    generation,
    k,
    fragmentBytes,
    places,
    fragment,
    to,
    drives,
  }: RebuildRequest): Promise<FragmentPlace> {
    const { io, logger, clusterId } = this.#parts;
    if (term > this.#term) {
      this.#term = term;
      await this.#disconnect();
    }
    if (term < this.#term || this.#isClosed) throw new CfsError("STALE_HANDLE", `term ${term} has ended on this node`);
    const store = new SegmentStore({ pool: io.pool, codec: nativeCodec, logger, clusterId });
    for (const drive of await Promise.all(drives.map((one) => this.#drive(one, term)))) if (drive !== null) store.addDrive(drive);
    const content = { segmentBytes: 0, chunks: [], liveBytes: 0, isShared: false };
    const segment: Segment = { id: id as SegmentId, generation, k, m: places.length - k, fragmentBytes, places: [...places], ...content };
    const place = await store.repair(segment, fragment, to);
    if (place === null) throw new CfsError("NO_DEVICE", `drive ${to} is not in service on its node`);
    this.rebuiltBytes += fragmentBytes;
    return place;
  }

  async #drive({ index, id, node }: RebuildRequest["drives"][number], term: number): Promise<FragmentDrive | null> {
    const { own, self, io, connectDrives, clock, logger, clusterId } = this.#parts;
    if (node === self) {
      const containers = own.containers.get(id);
      return containers === null ? null : LocalDrive.open(containers, { index, node, term });
    }
    let remote = this.#nodes.get(node);
    if (remote === undefined) {
      const { release } = payloadPool(io.pool);
      const parts = { connect: (signal: AbortSignal) => connectDrives(node, signal), pool: io.pool, release, crc32c, clock, logger };
      this.#nodes.set(node, (remote = new RemoteNode(parts, { node, clusterId, term }, () => undefined)));
    }
    await remote.open();
    return remote.add({ index, id });
  }

  async #disconnect(): Promise<void> {
    const nodes = [...this.#nodes.values()];
    this.#nodes.clear();
    await Promise.all(nodes.map((node) => node.close()));
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#idle.close();
    await this.#disconnect();
  }
}
