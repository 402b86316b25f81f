/**
 * Keeps the bucket tidy, on the coordinator: deletes garbage in two phases, has thin blobs
 * compacted, and replaces objects that the bucket has lost.
 *
 * The listing only names suspects. If it lacks an object, that object stays. It comes before the
 * count, so each listed object that is still needed is known to some node.
 */
import type { TierStatus } from "@cfs/api";
import { assert, CfsError, earliestMs, inParallel, latestMs } from "@cfs/core";
import { blobKey } from "../bucket/blob.ts";
import { dueForDeletion, unitOf } from "../bucket/garbage.ts";
import type { Condemned } from "../bucket/garbage.ts";
import { nullIfDamaged } from "../ownership.ts";
import type { SetKeeper } from "../recovery/set-keeper.ts";
import { partKeysOf } from "../recovery/set-loader.ts";
import type { TierNode } from "../tier-node.ts";
import type { BlobUse } from "./inventory.ts";

/** A blob with less waste is not worth its requests. */
const wasteBytesMin = 1 << 20;

export function garbageKey(clusterId: string): string {
  return `clusters/${clusterId}/garbage`;
}

export class Collector {
  readonly #node: TierNode;
  readonly #sets: SetKeeper;
  /** Of the last round. */
  figures: Pick<TierStatus, "bucketBytes" | "garbageBytes" | "lostBytes"> = { bucketBytes: 0, garbageBytes: 0, lostBytes: 0 };
  /** Why the last round had no listing. */
  listingProblem: CfsError | null = null;

  constructor(node: TierNode, sets: SetKeeper) {
    this.#node = node;
    this.#sets = sets;
  }

  async round(): Promise<void> {
    const node = this.#node;
    const sizes = await this.#list();
    const { team } = node.tier.engine.shards;
    const reports = await node.callsOf.everywhere((calls) => calls.tierUses());
    const uses = Map.groupBy(
      reports.flatMap(({ blobs }) => blobs),
      ({ blob }) => blob,
    );
    const open = new Set(reports.flatMap((report) => report.open));
    // This set is cut after the count, so it uses no listed blob that the count has not found.
    await this.#sets.sync();
    team.mustLast();
    const garbageBytes =
      this.listingProblem === null ? await this.#collect(sizes, new Set([...open, ...[...uses.keys()].map(blobKey)])) : 0;
    const lostBytes = await this.#replaceLost(sizes, uses);
    this.figures = { bucketBytes: [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0), garbageBytes, lostBytes };
    const thin = [...uses].flatMap(([blob, own]) => {
      const liveBytes = own.reduce((sum, use) => sum + use.liveBytes, 0);
      const wasteBytes = (sizes.get(blobKey(blob)) ?? 0) - liveBytes;
      return wasteBytes > Math.max(liveBytes, wasteBytesMin) && !open.has(blobKey(blob)) ? blob : [];
    });
    await node.callsOf.everywhere((calls) => calls.tierCompact(thin));
  }

  /** Without a listing all garbage stays, and the search for lost objects asks for each one. */
  async #list(): Promise<Map<string, number>> {
    const found = await this.#node.tier.bucket.list("").catch((reason: unknown) => CfsError.from(reason));
    // An outage ends the round, and has its own warning.
    if (found instanceof CfsError && found.code === "UNREACHABLE") throw found;
    this.listingProblem = found instanceof CfsError ? found : null;
    return found instanceof CfsError ? new Map() : found;
  }

  /** Takes the deleted objects out of `sizes`. Returns the bytes that wait in quarantine. */
  async #collect(sizes: Map<string, number>, used: Set<string>): Promise<number> {
    const { tier } = this.#node;
    const { bucket, host, clock } = tier;
    const nowMs = latestMs(clock);
    const { head } = this.#sets;
    const newest = head?.sets.at(-1);
    if (head === null || newest === undefined) return 0;
    for (const { id } of newest.streams) used.add(`meta/${id}`);
    const listKey = garbageKey(host.clusterId);
    // Without the list each quarantine only begins again.
    const stored = await bucket.getJson<Condemned[]>(listKey).catch(nullIfDamaged);
    const known = new Map(stored?.map((one) => [one.unit, { ...one, timeMs: Math.min(one.timeMs, nowMs) }]));
    const units = Map.groupBy(sizes.keys(), unitOf);
    const condemned = [...units.keys()].flatMap((unit) =>
      unit === null || used.has(unit) ? [] : (known.get(unit) ?? { unit, timeMs: nowMs, setNumber: newest.number }),
    );
    await tier.mustOwn();
    await tier.engine.shards.first.confirm();
    if (JSON.stringify(condemned) !== JSON.stringify(stored ?? [])) await bucket.putJson(listKey, condemned);
    const keysOf = ({ unit }: Condemned): string[] => units.get(unit) ?? [];
    await inParallel(
      condemned.filter((one) => known.has(one.unit) && dueForDeletion(one, head, earliestMs(clock))),
      4,
      async (one) => {
        for (const key of keysOf(one)) {
          tier.mustBeActive();
          assert(unitOf(key) === one.unit && !used.has(one.unit), "only an object of cfs that nothing uses is deleted");
          await bucket.delete(key);
          sizes.delete(key);
        }
        tier.logger.info("deleted from the bucket what no set uses", { object: one.unit, unusedSinceSet: one.setNumber });
      },
    );
    return condemned.flatMap(keysOf).reduce((sum, key) => sum + (sizes.get(key) ?? 0), 0);
  }

  /** Returns the bytes that the drives do not have either. */
  async #replaceLost(sizes: ReadonlyMap<string, number>, uses: ReadonlyMap<string, readonly BlobUse[]>): Promise<number> {
    const { bucket, logger } = this.#node.tier;
    const isLost = async (key: string, sizeBytes: number): Promise<boolean> => {
      if ((sizes.get(key) ?? 0) >= sizeBytes || (await bucket.has(key, sizeBytes))) return false;
      logger.error("the bucket has lost an object", { key });
      return true;
    };
    await inParallel(partKeysOf(this.#sets.head?.sets.at(-1)?.streams ?? []), 8, async (key) => {
      if (await isLost(key, 1)) await this.#sets.startAnew();
    });
    const lost: string[] = [];
    await inParallel(uses, 8, async ([blob, own]) => {
      if (await isLost(blobKey(blob), Math.max(...own.map(({ endBytes }) => endBytes)))) lost.push(blob);
    });
    const gone = lost.length === 0 ? [] : await this.#node.callsOf.everywhere((calls) => calls.tierForget(lost));
    return gone.flat().reduce((sum, { segmentBytes }) => sum + segmentBytes, 0);
  }
}
