/**
 * Turns the names of blocks that a cache wants in one go into one request for each server.
 *
 * Invariant: a file is named only where it could be read now: on the lane that has claimed its
 * shard. A replaced leader would give the names of old content. A request that cannot leave as a
 * whole is split by shard, so that none waits for another.
 */
import { CfsError } from "@cfs/core";
import type { BlockName, BlockNames, InodeNumber } from "@cfs/core";
import type { VfsWait } from "@cfs/vfs";
import { decodeBlockNames, requestBlocksMax } from "../format/block-names-format.ts";
import type { BlockNamesRequest, WantedBlocks } from "../format/block-names-format.ts";
import type { Lanes } from "./lanes.ts";
import { interrupted } from "./waiting-requests.ts";

export interface NameRequestsParts {
  /** Fails with AGAIN if the request `isMisrouted`. */
  readonly ask: (request: BlockNamesRequest) => Promise<{ readonly body: Uint8Array }>;
  readonly shardOf: (ino: InodeNumber) => number;
}

interface Call {
  readonly file: WantedBlocks;
  readonly resolve: (names: BlockNames) => void;
  readonly reject: (reason: unknown) => void;
}

interface Batch {
  readonly calls: Call[];
  blockCount: number;
}

/** A request for one shard waits for its lane as a read does, unless the shard is dark. */
export function isMisrouted(lanes: Lanes, request: BlockNamesRequest): boolean {
  const oneOfEachShard = [...new Map(request.files.map((file) => [lanes.shardOf(file.ino), file])).values()];
  if (request.files.some(({ ino }) => lanes.dark.has(ino))) return true;
  if (oneOfEachShard.length === 1) return false;
  return oneOfEachShard.some((file) => lanes.of(file.ino) !== lanes.ofRequest(request) || !lanes.takes({ ...request, files: [file] }));
}

export class NameRequests {
  readonly #parts: NameRequestsParts;
  /** By server. They leave with the next microtask. */
  readonly #unsent: Map<number, Batch> = new Map();
  /** A server knows only of its own key, so the word of any one counts for all. */
  #isSecret: boolean = false;

  constructor(parts: NameRequestsParts) {
    this.#parts = parts;
  }

  /** `server` null: nobody can be asked. */
  namesOf(file: WantedBlocks, server: number | null, wait?: VfsWait): Promise<BlockNames> {
    if (wait?.isInterrupted === true) return Promise.reject(interrupted());
    return new Promise((resolve, reject) => {
      const call = { file, resolve, reject };
      if (server === null || file.count === 0) return this.#answer(call, []);
      if (wait !== undefined) wait.onInterrupt = () => reject(interrupted());
      const batch = this.#batchFor(server, file.count);
      batch.calls.push(call);
      batch.blockCount += file.count;
    });
  }

  #batchFor(server: number, blockCount: number): Batch {
    const open = this.#unsent.get(server);
    if (open !== undefined && open.blockCount + blockCount <= requestBlocksMax) return open;
    const batch: Batch = { calls: [], blockCount: 0 };
    this.#unsent.set(server, batch);
    queueMicrotask(() => {
      this.#unsent.delete(server);
      this.#send(batch.calls);
    });
    return batch;
  }

  #send(calls: readonly Call[]): void {
    this.#parts
      .ask({ kind: "blockNames", files: calls.map(({ file }) => file) })
      .then(({ body }) => {
        const { isSecret, files } = decodeBlockNames(body);
        this.#isSecret ||= isSecret;
        return calls.forEach((call, at) => this.#answer(call, files[at] ?? []));
      })
      .catch((reason: unknown) => this.#failed(calls, reason));
  }

  #failed(calls: readonly Call[], reason: unknown): void {
    if (CfsError.from(reason).code !== "AGAIN") return calls.forEach(({ reject }) => reject(reason));
    const byShard = Map.groupBy(calls, ({ file }) => this.#parts.shardOf(file.ino));
    if (byShard.size === 1) for (const call of calls) this.#answer(call, []);
    else for (const some of byShard.values()) this.#send(some);
  }

  #answer({ file, resolve }: Call, names: readonly (BlockName | null)[]): void {
    resolve({ names: Array.from({ length: file.count }, (_, at) => names[at] ?? null), isSecret: this.#isSecret });
  }
}
