/**
 * The object `owner`: the format of the bucket, the cluster that may write, and its data keys.
 *
 *     | JSON of Owner | "\n" | SHA-256 of the JSON in hex |
 *
 * The data keys are sealed with the operator's key, so a new key rewrites only this object. A
 * cluster reads it before each set, eviction and deletion, and stops when it names another cluster.
 */
import { hash } from "node:crypto";
import { CfsError, pause } from "@cfs/core";
import { readTwins, twinsOf } from "./bucket.ts";
import type { Bucket } from "./bucket.ts";
import { Keyring, newDataKey } from "./keyring.ts";

export interface Owner {
  readonly format: number;
  readonly clusterId: string;
  readonly sealedKeys: string;
}

export const format = 3;
/** Of two clusters that claim a prefix at once, the later write wins within this time. */
const claimWaitMs = 500;
/** A coordinator looks for a knock every two seconds. */
export const knockWaitMs = 6_000;
const knockLookMs = 500;
/** A cluster begins writes only so long after it has read the owner. A new owner waits as long. */
export const writeLeaseMs = 4_000;

function decodeOwner(bytes: Uint8Array, location: string): Owner {
  const [text = "", sum] = Buffer.from(bytes).toString().split("\n");
  if (sum !== hash("sha256", text))
    throw new CfsError("CORRUPT", `the object "owner" in ${location} is damaged, or cfs has not written it`, {
      details: { next: "check the prefix" },
    });
  const owner = JSON.parse(text) as Owner;
  if (owner.format === format) return owner;
  throw new CfsError("NOT_SUPPORTED", `${location} has format ${owner.format}, and this release knows only ${format}`, {
    details: { next: owner.format > format ? "install a newer release of cfs" : "use the release of cfs that wrote it" },
  });
}

export async function readOwner(bucket: Bucket): Promise<Owner | null> {
  return (await readTwins("owner", (key) => bucket.get(key, (bytes) => decodeOwner(bytes, bucket.store.location))))[0] ?? null;
}

export async function writeOwner(bucket: Bucket, clusterId: string, key: string, dataKeys: readonly string[]): Promise<void> {
  const sealed = new Keyring([key], bucket.random).seal(clusterId, [Buffer.from(dataKeys.join())]);
  const text = JSON.stringify({ format, clusterId, sealedKeys: Buffer.concat([...sealed]).toString("base64") } satisfies Owner);
  for (const twin of twinsOf("owner")) await bucket.put(twin, Buffer.from(`${text}\n${hash("sha256", text)}`));
}

/** Finds the one of `keys` that opens the data keys. */
export function unlock(
  bucket: Bucket,
  { clusterId, sealedKeys }: Owner,
  keys: readonly string[],
): { readonly key: string; readonly dataKeys: string[] } {
  let cause: unknown;
  for (const key of keys) {
    try {
      return { key, dataKeys: new Keyring([key], bucket.random).open(clusterId, Buffer.from(sealedKeys, "base64")).toString().split(",") };
    } catch (reason) {
      cause = reason;
    }
  }
  throw new CfsError("KEY_REJECTED", `the key does not open ${bucket.store.location}`, {
    cause,
    details: { next: "name the newest key file of this tier: --key-file FILE" },
  });
}

/** Changes nothing. Returns the owner if it is this cluster, and null for an empty prefix. */
export async function mustBeFree(bucket: Bucket, clusterId: string | null): Promise<Owner | null> {
  const { location } = bucket.store;
  const owner = await readOwner(bucket);
  if (owner !== null && owner.clusterId === clusterId) return owner;
  if (owner !== null)
    throw new CfsError("EXISTS", `${location} belongs to another cluster (${owner.clusterId})`, {
      details: { next: "choose another prefix, or restore that cluster: cfs repair --help" },
    });
  const key = await anyKey(bucket);
  if (key !== null)
    throw new CfsError("NOT_EMPTY", `${location} has other objects, such as ${JSON.stringify(key)}`, {
      details: { next: "choose an empty prefix" },
    });
  return null;
}

/** This check only finds a mistyped prefix, so the store may forbid it. */
async function anyKey({ store }: Bucket): Promise<string | null> {
  try {
    for await (const { key } of store.list("")) return key;
  } catch (reason) {
    if (CfsError.from(reason).code !== "ACCESS_DENIED") throw reason;
  }
  return null;
}

/** Makes the cluster the owner of an empty prefix, and returns the data keys. */
export async function claim(bucket: Bucket, clusterId: string, key: string): Promise<string[]> {
  for (;;) {
    const owner = await mustBeFree(bucket, clusterId);
    if (owner !== null) return unlock(bucket, owner, [key]).dataKeys;
    await writeOwner(bucket, clusterId, key, [newDataKey(bucket.random)]);
    await pause(bucket.clock, claimWaitMs);
    if ((await readOwner(bucket)) === null) throw new CfsError("IO", `${bucket.store.location} does not return what it has stored`);
  }
}

/** Asks whether a cluster runs. The cluster answers by deleting an object. */
export class Knock {
  readonly #bucket: Bucket;
  readonly #key: string;
  #sentMs = 0;

  constructor(bucket: Bucket, clusterId: string) {
    this.#bucket = bucket;
    this.#key = `clusters/${clusterId}/knock`;
  }

  /** This is the only write that needs no ownership. */
  async send(): Promise<void> {
    const { writes, store, clock } = this.#bucket;
    await writes.run(() => store.put(this.#key, Buffer.from("knock")));
    this.#sentMs = clock.monotonicMs();
  }

  get ageMs(): number {
    return this.#bucket.clock.monotonicMs() - this.#sentMs;
  }

  isWaiting(): Promise<boolean> {
    return this.#bucket.has(this.#key);
  }

  /** Waits for the answer until the knock is `waitMs` old. */
  async isAnswered(waitMs: number): Promise<boolean> {
    for (; this.ageMs < waitMs; await pause(this.#bucket.clock, knockLookMs)) if (!(await this.isWaiting())) return true;
    return !(await this.isWaiting());
  }

  answer(): Promise<void> {
    return this.#bucket.delete(this.#key);
  }
}
