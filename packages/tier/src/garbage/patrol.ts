/**
 * Compares the next slices of the bucket with the lists of the shards. It finds what no command
 * queues: blobs of interrupted uploads, tasks that were lost, and objects that the bucket has lost.
 * Each round reads about the same amount, whatever the bucket holds.
 *
 * Invariant: a listing only names suspects. If it lacks an object, that object stays.
 */
import { CfsError, inParallel } from "@cfs/core";
import type { ListedObject } from "@cfs/object-store";
import { blobKey } from "../bucket/blob.ts";
import { unitOf } from "../bucket/garbage.ts";
import type { TierNode } from "../tier-node.ts";
import type { Uses } from "./blob-proof.ts";
import { prefixFinder } from "./blob-uses.ts";
import type { BlobUse, UseQuestion } from "./blob-uses.ts";
import type { Ledger, Slice } from "./ledger.ts";

/** A round visits about so many full slices for each node, and at most for so many nodes. */
const [slicesPerNode, nodesMax] = [4, 16];
/** A blob with less waste is not worth its requests. */
const wasteBytesMin = 1 << 20;

export function isThin(sizeBytes: number, liveBytes: number): boolean {
  return sizeBytes - liveBytes > Math.max(liveBytes, wasteBytesMin);
}

export function isBlob(name: string): boolean {
  return unitOf(blobKey(name)) !== null;
}

export class Patrol {
  readonly #node: TierNode;
  readonly #ledger: Ledger;
  readonly #blobsMax: number;
  readonly #slices = new Map<Slice, readonly BlobUse[]>();
  /** By blob. */
  readonly sizes: Map<string, number> = new Map();
  /** Without a listing, the search for lost objects asks for each one. */
  listingProblem: CfsError | null = null;

  /** A slice with more than `blobsMax` blobs splits. */
  constructor(node: TierNode, ledger: Ledger, blobsMax: number) {
    this.#node = node;
    this.#ledger = ledger;
    this.#blobsMax = blobsMax;
  }

  get question(): UseQuestion {
    return { prefixes: [...this.#slices.keys()].map(({ prefix }) => prefix), isThorough: false, blobsMax: this.#blobsMax };
  }

  /** Of all names, from 0 to 1. */
  get share(): number {
    return [...this.#slices.keys()].reduce((sum, { prefix }) => sum + 16 ** -prefix.length, 0);
  }

  async tryList<Result>(prefix: string, read: (objects: AsyncIterable<ListedObject>) => Promise<Result>): Promise<Result | null> {
    return this.#node.tier.bucket.list(prefix, read).catch((reason: unknown) => {
      // An outage ends the round, and has its own warning.
      if (!(reason instanceof CfsError) || reason.code === "UNREACHABLE") throw reason;
      this.listingProblem = reason;
      return null;
    });
  }

  async list(): Promise<void> {
    const { tier } = this.#node;
    // Under earlier rules a round reads all records anyway.
    let leftCount = this.#blobsMax * slicesPerNode * (tier.hasQueues ? Math.min(nodesMax, tier.engine.shards.team.nodes.length) : nodesMax);
    for (let slice; leftCount > 0 && (slice = this.#ledger.book.slices[this.#slices.size]) !== undefined;) {
      tier.mustBeActive();
      const { prefix } = slice;
      const found = await this.tryList(blobKey(prefix), async (objects) => {
        const sizes = new Map<string, number>();
        for await (const { key, sizeBytes } of objects) {
          const blob = key.slice(blobKey("").length);
          if (key.startsWith(blobKey(prefix)) && isBlob(blob) && sizes.set(blob, sizeBytes).size > this.#blobsMax) break;
        }
        return sizes;
      });
      if (found !== null && found.size > this.#blobsMax) await this.#ledger.split(slice, found.size);
      else {
        for (const [blob, sizeBytes] of found ?? []) this.sizes.set(blob, sizeBytes);
        this.#slices.set(slice, []);
        leftCount -= Math.max(found?.size ?? 0, slice.blobCount, this.#blobsMax / 32);
      }
    }
  }

  /** The blobs that seem dead or thin, and are not in quarantine. */
  async suspects({ blobs }: Uses): Promise<string[]> {
    const prefixOf = prefixFinder(this.question.prefixes);
    const used = Map.groupBy(
      [...blobs.values()].filter(({ blob }) => isBlob(blob)),
      ({ blob }) => prefixOf(blob),
    );
    const listed = Map.groupBy(this.sizes, ([blob]) => prefixOf(blob));
    const suspects: string[] = [];
    for (const slice of this.#slices.keys()) {
      const own = used.get(slice.prefix) ?? [];
      if (own.length > this.#blobsMax) {
        this.#slices.delete(slice);
        await this.#ledger.split(slice, own.length);
        continue;
      }
      this.#slices.set(slice, own);
      await this.#ledger.change(slice, (quarantine) => {
        // A forced quorum can bring records back.
        for (const { blob } of own) quarantine.delete(blobKey(blob));
        for (const [blob, sizeBytes] of listed.get(slice.prefix) ?? []) {
          const [use, known] = [blobs.get(blob), quarantine.get(blobKey(blob))];
          if (known !== undefined) quarantine.set(known.unit, { ...known, sizeBytes });
          else if (use === undefined || isThin(sizeBytes, use.liveBytes)) suspects.push(blob);
        }
      });
    }
    return suspects;
  }

  async isLost(key: string, sizeBytes: number): Promise<boolean> {
    const { bucket, logger } = this.#node.tier;
    if (await bucket.has(key, sizeBytes)) return false;
    logger.error("the bucket has lost an object", { key });
    return true;
  }

  /** Has the copies in lost blobs uploaded again, and moves on to the next slices. */
  async end(): Promise<void> {
    const { book } = this.#ledger;
    for (const [slice, uses] of this.#slices) {
      const lost: string[] = [];
      await inParallel(uses, 8, async ({ blob, endBytes }) => {
        if ((this.sizes.get(blob) ?? 0) < endBytes && (await this.#isBlobLost(blob, endBytes))) lost.push(blob);
      });
      const gone = lost.length === 0 ? [] : await this.#node.callsOf.everywhere((calls) => calls.tierForget(lost));
      // A bucket seldom loses only one object.
      if (lost.length > slice.lostCount && book.hurriedShare === 0) book.hurriedShare = 1;
      slice.lostBytes = gone.flat().reduce((sum, { segmentBytes }) => sum + segmentBytes, 0);
      slice.lostCount = lost.length;
      slice.blobCount = uses.length;
      book.slices.push(...book.slices.splice(book.slices.indexOf(slice), 1));
    }
    book.hurriedShare = Math.max(0, book.hurriedShare - this.share);
  }

  /** A wrong key can name a place behind the end of a blob. A whole blob ends with its index. */
  async #isBlobLost(blob: string, endBytes: number): Promise<boolean> {
    if (this.sizes.has(blob) && typeof (await this.#node.tier.bucket.readIndex(blob)) !== "string") return false;
    return this.isLost(blobKey(blob), endBytes);
  }
}
