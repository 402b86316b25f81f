/**
 * Verifies a fragment on the node that has its drive, so that only the verdict crosses the network.
 * It only reads, so it needs no term and no shard.
 *
 * Invariant: only a reply says that a fragment is wrong. A failed call is UNREACHABLE, and counts
 * against no drive.
 */
import type { VerifyReply, VerifyRequest } from "@cfs/api";
import { CfsError } from "@cfs/core";
import type { Budget, SegmentId } from "@cfs/core";
import type { FragmentPlace, Segment, Superblock } from "@cfs/namespace";
import { ByteBudget, fragmentBlockBytes, fragmentBlocksMax, nativeCodec, pooledBytes } from "@cfs/storage";
import type { BufferPool, NodeContainers, SegmentStore } from "@cfs/storage";
import { FragmentReader } from "@cfs/storage/reading";

export interface DriveVerifierParts {
  readonly clusterId: string;
  readonly containers: Pick<NodeContainers, "get">;
  readonly budget: Pick<Budget, "windowBytes">;
  readonly pool: BufferPool;
}

export class DriveVerifier {
  readonly #parts: DriveVerifierParts;
  /** Of the pool, for all callers together. */
  readonly #budget: ByteBudget;

  constructor(parts: DriveVerifierParts) {
    this.#parts = parts;
    this.#budget = new ByteBudget(parts.budget.windowBytes);
  }

  async verify(request: VerifyRequest, signal?: AbortSignal): Promise<VerifyReply> {
    const { fragmentBytes, offsetBytes } = request;
    const blockCount = fragmentBytes / fragmentBlockBytes;
    if (!Number.isInteger(blockCount) || blockCount < 1 || blockCount > fragmentBlocksMax || offsetBytes % fragmentBlockBytes !== 0)
      throw new CfsError("INVALID", `a fragment has 1 to ${fragmentBlocksMax} whole blocks, not ${fragmentBytes} bytes at ${offsetBytes}`);
    return this.#budget.run(pooledBytes(fragmentBytes), async () => {
      signal?.throwIfAborted();
      try {
        await this.#read(request, blockCount);
        return { errno: 0, reason: "" };
      } catch (reason) {
        if (!(reason instanceof CfsError) || reason.code === "AGAIN" || reason.code === "NO_MEMORY") throw reason;
        return { errno: reason.errno, reason: reason.text };
      }
    });
  }

  async #read(request: VerifyRequest, blockCount: number): Promise<void> {
    const { clusterId, pool } = this.#parts;
    const containers = this.#parts.containers.get(request.driveId);
    if (containers === null) throw new CfsError("NO_DEVICE", `drive ${request.driveId} is not in service on its node`);
    const [take, give] = [pool.takeOrWait.bind(pool), pool.give.bind(pool)];
    const fetch = async (_segment: unknown, _index: number, offsetBytes: number, lengthBytes: number): Promise<Uint8Array> => {
      const buffer = await take(lengthBytes);
      try {
        await containers.read(request, offsetBytes, buffer, true);
        return buffer;
      } catch (reason) {
        give(buffer);
        throw reason;
      }
    };
    const source = { isHere: () => true, fetch, take, give };
    const reader = new FragmentReader({ clusterId, codec: nativeCodec, source, pace: () => null, onUnreadable: () => undefined });
    const segment = { ...request, id: request.segment as SegmentId, places: [] };
    await reader.headers.load(segment, request.fragment);
    give(await reader.readOwn({ segment, index: request.fragment, firstBlock: 0, blockCount }));
  }
}

export interface RemoteCheckParts {
  readonly replicas: { readonly self: number; readonly map: Pick<Superblock, "drives"> | null };
  readonly store: Pick<SegmentStore, "isHere">;
  /** Calls the verifier of another node. Without it, this node fetches the fragments. */
  readonly verifyAt?: ((node: number, request: VerifyRequest) => Promise<VerifyReply>) | undefined;
}

/** Throws what is wrong with the fragment. False: no other node can verify it. */
export async function checkAtDrive({ replicas, store, verifyAt }: RemoteCheckParts, segment: Segment, fragment: number): Promise<boolean> {
  const { id, generation, k, m, fragmentBytes, places } = segment;
  const { drive, container, offsetBytes } = places[fragment] as FragmentPlace;
  const { drives = [] } = replicas.map ?? {};
  const record = drives[drive];
  if (verifyAt === undefined) return false;
  if (record === undefined || record.node === replicas.self || !store.isHere(drive)) return false;
  const request = { driveId: record.id, container, offsetBytes, segment: id, generation, k, m, fragmentBytes, fragment };
  const { errno, reason } = await verifyAt(record.node, request)
    .catch((cause: unknown) => {
      // The connection may be from before a restart of that node.
      if (CfsError.from(cause).code !== "UNREACHABLE" || !store.isHere(drive)) throw cause;
      return verifyAt(record.node, request);
    })
    .catch((cause: unknown) => {
      throw new CfsError("UNREACHABLE", `node ${record.node} did not verify a fragment: ${CfsError.from(cause).text}`, { cause });
    });
  if (errno !== 0) throw CfsError.fromErrno(errno, reason);
  return true;
}
