/**
 * A simulated store for origins. It obeys conditions. Requests take time, fail before or after
 * their effect, and can take effect long after their failure.
 */
import { hash } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { BucketAccess, BucketWrites, Condition, KeyPage, OriginBucket, Upload } from "@cfs/origin";
import type { SimProcess } from "../engine/sim-process.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { SafetyViolation } from "../violation.ts";

export interface StoredVersion {
  readonly bytes: Buffer;
  readonly etag: string;
  /** Empty for that of another program. */
  readonly token: string;
}

type Request = <Result>(work: () => Result) => Promise<Result>;

const [wayMeanUs, slowMeanUs, lateMeanUs] = [5_000, 700_000, 2e6];
const pageKeys = 3;

function noAnswer(): CfsError {
  return new CfsError("UNREACHABLE", "the store does not answer");
}

function factsOf({ bytes, etag }: StoredVersion): Omit<KeyPage["objects"][number], "key"> {
  return { sizeBytes: bytes.length, etag, mtime: { sec: 1, nsec: 0 } };
}

export class OriginStore {
  readonly objects: Map<string, StoredVersion> = new Map();
  /** The parts of each upload that has not ended. */
  readonly uploads: Map<string, Uint8Array[]> = new Map();
  /** 0 to 1: requests that fail. */
  faultRate = 0;
  isDown = false;
  /** Failed requests can take effect later. */
  hasLateRequests = false;
  /** The next change of this key fails, and takes effect when the test calls `arrive`. */
  withheld: { readonly key: string; arrive?: () => unknown } | null = null;
  /** The store denies each change of such a key. */
  isDenied: (key: string) => boolean = () => false;
  obeysConditions = true;
  /** 0 to 1: answers that later ones overtake. */
  slowRate = 0;
  /** A request of cfs replaces or deletes this version. */
  onLoss: (key: string, version: StoredVersion) => void = () => undefined;
  /** A request of cfs is about to give the key these bytes. With null it deletes the old ones. */
  onChange: (key: string, bytes: Uint8Array | null, old: Buffer | undefined) => void = () => undefined;
  /** cfs has no right to change an object now. */
  isGuarded = false;
  readonly #sim: Simulation;
  readonly #random: SimRandom;
  #count = 0;

  constructor(sim: Simulation) {
    this.#sim = sim;
    this.#random = sim.random.fork("store of the origin");
  }

  /** Null deletes. */
  set(key: string, bytes: Uint8Array | null, token = "", suffix = ""): string {
    const etag = hash("md5", bytes ?? "").slice(0, 12) + suffix;
    this.#sim.note(0, bytes === null ? "object goes" : "object comes", key, etag, token);
    if (bytes === null) this.objects.delete(key);
    else this.objects.set(key, { bytes: Buffer.from(bytes), etag, token });
    return etag;
  }

  #change({ key, oldEtag, token }: Upload, bytes: Uint8Array | null, suffix = ""): string | null {
    const old = this.objects.get(key);
    if (this.isGuarded) this.#sim.fail(new SafetyViolation("a restored cluster pauses", `it has changed ${key}`));
    if (this.obeysConditions && (old?.etag ?? "") !== oldEtag) return null;
    if (old !== undefined) this.onLoss(key, old);
    this.onChange(key, bytes, old?.bytes);
    return this.set(key, bytes, token, suffix);
  }

  #list(prefix: string, after: string, isFlat: boolean): KeyPage {
    const shown = (key: string): string => (isFlat ? key : key.slice(0, key.indexOf("/", prefix.length) + 1 || undefined));
    const all = [...new Set([...this.objects.keys()].filter((key) => key.startsWith(prefix)).map(shown))]
      .sort()
      .filter((key) => key > after);
    const page = all.slice(0, pageKeys);
    const isPrefix = (key: string): boolean => !isFlat && key.endsWith("/") && key !== prefix;
    return {
      objects: page.flatMap((key) => (isPrefix(key) ? [] : { key, ...factsOf(this.objects.get(key) as StoredVersion) })),
      prefixes: page.filter(isPrefix),
      token: all.length > pageKeys ? (page.at(-1) ?? null) : null,
    };
  }

  #range({ key, etag }: Pick<StoredVersion, "etag"> & { key: string }, offsetBytes: number, lengthBytes: number): Uint8Array | null {
    const found = this.objects.get(key);
    return found?.etag === etag ? Buffer.from(found.bytes.subarray(offsetBytes, offsetBytes + lengthBytes)) : null;
  }

  #writes(request: Request): BucketWrites {
    const addPart = (uploadId: string, number: number, bytes: Uint8Array): string => {
      (this.uploads.get(uploadId) ?? [])[number - 1] = bytes;
      return "part";
    };
    const change = <Result>({ key }: Condition, work: () => Result): Promise<Result> => {
      if (this.isDenied(key)) return request(() => null).then(() => Promise.reject(new CfsError("ACCESS_DENIED", `${key} is denied`)));
      if (this.withheld?.key !== key || this.withheld.arrive !== undefined) return request(work);
      this.withheld.arrive = work;
      return request(() => null).then(() => Promise.reject(noAnswer()));
    };
    return {
      attributesFor: () => request(() => ({})),
      put: (upload, bytes) => change(upload, () => this.#change(upload, bytes)),
      begin: (upload) =>
        request(() => {
          const uploadId = `upload ${++this.#count}`;
          this.uploads.set(uploadId, []);
          return { ...upload, uploadId };
        }),
      putPart: ({ uploadId }, number, bytes) => request(() => addPart(uploadId, number, bytes)),
      copyPart: ({ uploadId }, number, source, { offsetBytes, lengthBytes }) =>
        request(() => {
          const bytes = this.#range(source, offsetBytes, lengthBytes);
          return bytes && addPart(uploadId, number, bytes);
        }),
      complete: (upload) =>
        change(upload, () => {
          const parts = this.uploads.get(upload.uploadId);
          const etag = parts === undefined ? null : this.#change(upload, Buffer.concat(parts), `-${parts.length}`);
          if (etag !== null) this.uploads.delete(upload.uploadId);
          return etag;
        }),
      abort: ({ uploadId }) => request(() => void this.uploads.delete(uploadId)),
      delete: (one) => change(one, () => !this.objects.has(one.key) || this.#change({ ...one, token: "" }, null) !== null),
    };
  }

  /** A client in the present life of the process. Its requests take effect also after a crash. */
  connect(process: SimProcess, access: BucketAccess): OriginBucket {
    const [{ queue }, random, { life }] = [this.#sim, this.#random, process];
    const request: Request = (work) =>
      new Promise((resolve, reject) => {
        const wayUs = random.exponential(random.chance(this.slowRate) ? slowMeanUs : wayMeanUs);
        const answer = (run: () => void): unknown => queue.schedule(wayUs, () => process.arriveIn(life, run));
        queue.schedule(random.exponential(wayMeanUs), () => {
          if (!this.isDown && !random.chance(this.faultRate)) return answer(resolve.bind(null, work()));
          if (!this.isDown && random.chance(0.5)) queue.schedule(this.hasLateRequests ? random.exponential(lateMeanUs) : 0, work);
          return answer(() => reject(noAnswer()));
        });
      });
    return {
      ...{ access, writes: this.#writes(request), isAway: false, problem: null, hostId: undefined },
      recheck: async () => undefined,
      list: (prefix, token) => request(() => this.#list(prefix, token ?? "", false)),
      firstKeys: (prefix, count) => request(() => this.#list(prefix, "", true).objects.slice(0, count)),
      head: (key) =>
        request(() => {
          const found = this.objects.get(key);
          return found === undefined ? null : { ...factsOf(found), token: found.token };
        }),
      read: (version, { offsetBytes, lengthBytes }) => request(() => this.#range(version, offsetBytes, lengthBytes)),
      versionIdOf: () => request(() => null),
      close: async () => undefined,
    };
  }
}
