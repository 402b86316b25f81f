/**
 * The objects that describe the volumes under one prefix.
 *
 *     volume-owner                    which directory has the log, and which process uses it
 *     volume-manifests/GENERATION     all records and maps after the log of that generation; JSON, gzip
 *     volume-chunks/GENERATION-NUMBER data (chunk-objects.ts)
 *
 * A new owner writes its name first and reads the manifest then. An old owner writes its manifest
 * first and checks the name before it deletes. So it never deletes what the new owner needs.
 */
import { promisify } from "node:util";
import { gunzip, gzip } from "node:zlib";
import { allEnded, CfsError } from "@cfs/core";
import type { ObjectStore } from "@cfs/object-store";
import type { TableChange } from "../local/chunk-store.ts";

type StoredGap = readonly [holderKey: string, holderBlocks: string, blocks: string];

export interface Manifest {
  readonly format: number;
  readonly generation: number;
  readonly outline: readonly TableChange[];
  readonly objects: readonly (readonly [key: string, blocks: string, ...gaps: StoredGap[]])[];
  /** How each image differs from its source in `outline`. `object` is a position in `objects`. */
  readonly maps: Readonly<Record<string, readonly (readonly [index: number, object: number | null])[]>>;
}

/** Format 2 is the same without sources of images. Format 1 has no gaps either. */
export const manifestFormat = 3;
const ownerKey = "volume-owner";
const manifestPrefix = "volume-manifests/";
const chunkPrefix = "volume-chunks/";
/** A new owner skips so many generations. So a late manifest of the old owner is not the newest. */
const takeOverGap = 1_000;
const deletesAtOnce = 16;

export function chunkKey(generation: number, number: number): string {
  return `${chunkPrefix}${generation}-${number}`;
}

/**
 * A take-over can lose writes. A guest that still runs must not connect again and miss them. The
 * manifest may not know of a guest with the plain name.
 */
function withoutWriter(change: Manifest["outline"][number]): Manifest["outline"][number] {
  if (change.type !== "record" || change.record?.phase !== "ready") return change;
  const attachments = change.record.attachments.filter(({ isReadOnly }) => isReadOnly);
  return { ...change, record: { ...change.record, attachments, isPlainNameClosed: true } };
}

export class Bucket {
  readonly #store: ObjectStore;
  readonly #owner: string;
  /** Keeps two processes apart that run on copies of one directory. The later one wins. */
  readonly #incarnation: string;
  /** The manifests and chunks that may exist. Null until the bucket was listed. */
  #known: Set<string> | null = null;

  constructor(store: ObjectStore, owner: string, incarnation: string) {
    this.#incarnation = incarnation;
    this.#store = store;
    this.#owner = owner;
  }

  /** For a directory that has no log yet. */
  async acquire(mayTakeOver: boolean): Promise<Manifest> {
    const [owner] = await this.#readOwner();
    if (owner !== undefined && owner !== this.#owner && !mayTakeOver) {
      throw new CfsError("BUSY", `the volumes in ${this.#store.location} belong to ${owner}`, {
        details: { next: "use that directory; if it is lost or its gateway has stopped for good, add --take-over" },
      });
    }
    await this.#writeOwner();
    const old = await this.#newest();
    if (old === null && (await this.#keys(chunkPrefix)).length > 0) throw this.lost("manifest");
    if (old !== null && old.outline.length > 0 && !mayTakeOver) {
      throw new CfsError("CORRUPT", `the log of ${this.#owner} is missing`, {
        details: { next: "restore it, or go on from the last upload: add --s3 URL --take-over" },
      });
    }
    const generation = old === null ? 0 : old.generation + takeOverGap;
    const manifest = { format: manifestFormat, objects: [], maps: {}, ...old, outline: old?.outline.map(withoutWriter) ?? [], generation };
    await this.publish(manifest);
    return manifest;
  }

  async resume(): Promise<Manifest> {
    const [owner] = await this.#readOwner();
    if (owner !== this.#owner) throw this.#notOwned(owner);
    await this.#writeOwner();
    const manifest = await this.#newest();
    if (manifest === null) throw this.lost("manifest");
    return manifest;
  }

  async checkOwner(): Promise<void> {
    const [owner, incarnation] = await this.#readOwner();
    if (incarnation !== this.#incarnation) throw this.#notOwned(owner === this.#owner ? `a copy of ${owner}` : owner);
  }

  #notOwned(owner: string | undefined): CfsError {
    if (owner === undefined) return this.lost(`object ${ownerKey}`);
    return new CfsError("STALE_HANDLE", `${owner} has taken over the volumes in ${this.#store.location}`, {
      details: { next: "use the gateway there; this directory is out of date" },
    });
  }

  async publish(manifest: Manifest): Promise<void> {
    await this.#store.put(manifestPrefix + manifest.generation, await promisify(gzip)(JSON.stringify(manifest)));
    await this.checkOwner();
  }

  /**
   * Deletes the older manifests, and then the chunks that this published one does not need. It
   * leaves the rest to the next sweep when `mustPause` returns true.
   */
  async sweep({ generation, objects }: Manifest, mustPause: (deletedCount: number) => boolean): Promise<void> {
    const known = this.#known ?? [...(await this.#keys(manifestPrefix)), ...(await this.#keys(chunkPrefix))];
    const needed = new Set([
      manifestPrefix + generation,
      ...objects.flatMap(([key, , ...gaps]) => [key, ...gaps.map(([holder]) => holder)]),
    ]);
    this.#known = null;
    const garbage = [...known].filter((key) => !needed.has(key) && generationOf(key) <= generation);
    for (const key of garbage) if (key.startsWith(manifestPrefix)) await this.#store.delete(key);
    const chunks = garbage.filter((key) => !key.startsWith(manifestPrefix));
    for (let count = 0; chunks.length > 0 && !mustPause(count); count += deletesAtOnce)
      await allEnded(chunks.splice(-deletesAtOnce).map((key) => this.#store.delete(key)));
    for (const key of chunks) needed.add(key);
    this.#known = needed;
  }

  lost(what: string): CfsError {
    return new CfsError("CORRUPT", `${this.#store.location} has lost the ${what} of these volumes`, {
      details: { next: "check that this is the right store, and restore its objects" },
    });
  }

  #writeOwner(): Promise<void> {
    return this.#store.put(ownerKey, Buffer.from(`${this.#owner}\0${this.#incarnation}`));
  }

  async #readOwner(): Promise<string[]> {
    const bytes = await this.#store.get(ownerKey);
    return bytes === null ? [] : Buffer.from(bytes).toString().split("\0");
  }

  async #keys(prefix: string): Promise<string[]> {
    const keys: string[] = [];
    for await (const { key } of this.#store.list(prefix)) keys.push(key);
    return keys;
  }

  /**
   * Some stores keep a part of an upload that broke off. The manifest before it is complete then.
   */
  async #newest(): Promise<Manifest | null> {
    for (const key of (await this.#keys(manifestPrefix)).sort((one, other) => generationOf(other) - generationOf(one))) {
      const text = await promisify(gunzip)((await this.#store.get(key)) ?? "").then(String, () => "");
      if (text === "") continue;
      const manifest = JSON.parse(text) as Manifest;
      if (manifest.format <= manifestFormat) return manifest;
      throw new CfsError("NOT_SUPPORTED", `${this.#store.location} has format ${manifest.format}`, { details: { next: "upgrade cfs" } });
    }
    return null;
  }
}

function generationOf(key: string): number {
  return Number.parseInt(key.slice(key.indexOf("/") + 1), 10);
}
