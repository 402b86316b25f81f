/**
 * A simulated S3 store. Requests take time, fail before or after their effect, take effect long
 * after their failure, and return wrong bytes or short listings. It loses no object.
 */
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { CfsError } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import type { ByteRange, ObjectStore } from "@cfs/object-store";
import { Bucket } from "@cfs/tier/bucket";

import type { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";

const wayMeanUs = 5_000;
const lateMeanUs = 500_000;
const zstd = {
  compress: async (bytes: Uint8Array) => zstdCompressSync(bytes),
  decompress: async (bytes: Uint8Array) => zstdDecompressSync(bytes),
};

export function bucketOn(store: ObjectStore, parts: { readonly clock: Clock; readonly random: Random }, keys?: readonly string[]): Bucket {
  return new Bucket({ ...parts, store, zstd }, keys);
}

export class SimBucket {
  readonly objects: Map<string, Uint8Array> = new Map();
  /** 0 to 1: requests that go wrong in one of the ways. */
  faultRate = 0;
  isDown = false;
  readonly #sim: Simulation;
  readonly #random: SimRandom;

  constructor(sim: Simulation) {
    this.#sim = sim;
    this.#random = sim.random.fork("bucket");
  }

  /** The objects of this moment, without faults and delays. */
  frozen(): ObjectStore {
    return storeOver(new Map(this.objects), { request: async (work) => work(), isWrong: () => false, close: () => undefined });
  }

  /** A client in the present life of the process. Its requests take effect also after a crash. */
  connect(process: SimProcess): ObjectStore {
    const [{ queue }, random, { life }] = [this.#sim, this.#random, process];
    const closed = Promise.withResolvers<void>();
    const request: Way["request"] = (work) =>
      new Promise((resolve, reject) => {
        const answer = (run: () => void): unknown => queue.schedule(random.exponential(wayMeanUs), () => process.arriveIn(life, run));
        closed.promise.then(() => reject(new CfsError("INTERRUPTED", "the store is closed")), reject);
        queue.schedule(random.exponential(wayMeanUs), () => {
          if (!this.isDown && !random.chance(this.faultRate)) return answer(resolve.bind(null, work()));
          if (!this.isDown && random.chance(0.5)) queue.schedule(random.pick([0, random.exponential(lateMeanUs)]), work);
          return answer(() => reject(new CfsError("UNREACHABLE", "the store does not answer")));
        });
      });
    return storeOver(this.objects, { request, isWrong: () => random.chance(this.faultRate / 2), close: closed.resolve });
  }
}

interface Way {
  readonly request: <Result>(work: () => Result) => Promise<Result>;
  readonly isWrong: () => boolean;
  readonly close: () => void;
}

function storeOver(objects: Map<string, Uint8Array>, { request, isWrong, close }: Way): ObjectStore {
  const read = (key: string, range?: ByteRange): Uint8Array | null => {
    const bytes = objects.get(key)?.slice(range?.offsetBytes, range && range.offsetBytes + range.lengthBytes) ?? null;
    if (bytes !== null && isWrong()) bytes[bytes.length >> 1] = ~(bytes[bytes.length >> 1] ?? 0);
    return bytes;
  };
  return {
    location: "s3://simulated",
    get: (key, range) => request(() => read(key, range)),
    put: (key, bytes) => {
      const copy = new Uint8Array(bytes);
      return request(() => void objects.set(key, copy));
    },
    delete: (key) => request(() => void objects.delete(key)),
    async *list(prefix) {
      for (const [key, { length }] of await request(() => [...objects]))
        if (key.startsWith(prefix) && !isWrong()) yield { key, sizeBytes: length };
    },
    close,
  };
}
