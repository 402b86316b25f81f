/**
 * Keeps the bucket tidy, on the coordinator: deletes garbage in two phases, has thin blobs
 * compacted, and replaces objects that the bucket has lost. The queues of the shards and the patrol
 * name suspects, a page in each round.
 *
 * Invariant: a blob goes only if blob-proof.ts finds it unused twice: before the set whose number
 * its quarantine has, and after all earlier sets have expired.
 */
import type { TierStatus } from "@cfs/api";
import { assert, earliestMs, inParallel, latestMs } from "@cfs/core";
import { excused } from "@cfs/engine";
import type { CfsError } from "@cfs/core";
import { blobKey } from "../bucket/blob.ts";
import type { Head } from "../bucket/catalog.ts";
import { dueForDeletion } from "../bucket/garbage.ts";
import type { Condemned } from "../bucket/garbage.ts";
import type { SetKeeper } from "../recovery/set-keeper.ts";
import type { TierNode } from "../tier-node.ts";
import { askUses, judge } from "./blob-proof.ts";
import type { Uses, Verdict } from "./blob-proof.ts";
import type { LeftBlob } from "./blob-uses.ts";
import { Ledger } from "./ledger.ts";
import type { Slice } from "./ledger.ts";
import { isBlob, isThin, Patrol } from "./patrol.ts";
import { collectStreams, ListedStreams } from "./stream-garbage.ts";

/** The streams are listed so seldom that a round lists about so many parts. */
const partsPerRound = 16_384;

export class Collector {
  readonly #node: TierNode;
  readonly #sets: SetKeeper;
  readonly #blobsPerPage: number;
  readonly #listedBytes = { blobs: 0, streams: 0 };
  #roundsUntilStreams = 0;
  /** The size of a bucket with several slices is extrapolated from those of the last patrol. */
  figures: Pick<TierStatus, "bucketBytes" | "garbageBytes" | "lostBytes"> = { bucketBytes: 0, garbageBytes: 0, lostBytes: 0 };
  /** Why the last patrol had no listing. */
  listingProblem: CfsError | null = null;
  deletedBytes = 0;
  /** In the slices that have blobs to delete now. */
  dueBytes = 0;

  constructor(node: TierNode, sets: SetKeeper, blobsPerPage = 1_024) {
    this.#node = node;
    this.#sets = sets;
    this.#blobsPerPage = blobsPerPage;
  }

  /** True if work is left. The rounds for that are not `isRegular`, and leave the patrol out. */
  async round(isRegular = true): Promise<boolean> {
    const [node, { tier }] = [this.#node, this.#node];
    const { team } = tier.engine.shards;
    if (this.#sets.head === null) await excused(this.#sets.sync());
    const foreignSet = this.#sets.head?.foreignSet ?? 0;
    const ledger = await Ledger.open(tier.bucket, tier.host.clusterId, foreignSet);
    const patrol = new Patrol(node, ledger, this.#blobsPerPage);
    if (isRegular || ledger.book.hurriedShare > 0) await patrol.list();
    const streams = isRegular && this.#roundsUntilStreams <= 0 ? new ListedStreams(this.#sets.head?.sets.at(-1)?.streams ?? []) : null;
    const listed = streams && (await patrol.tryList("meta/", (objects) => streams.read(objects)));
    const tasksPerNode = Math.ceil(this.#blobsPerPage / Math.sqrt(team.nodes.length));
    const tasks = tier.hasQueues ? await node.callsOf.everywhere((calls) => calls.tierLeftBlobs([], tasksPerNode)) : [];
    const uses = await excused(askUses(node, patrol.question));
    // Until the first pass has ended, each page of them would cost a walk.
    const left = uses.isListed ? tasks.flat().filter(({ name }) => !uses.open.has(blobKey(name))) : [];
    const verdicts = await judge(node, new Set([...(await patrol.suspects(uses)), ...left.map(({ name }) => name).filter(isBlob)]), uses);
    // This set is cut after the verdicts, so it uses no blob that they call unused.
    await excused(this.#sets.sync());
    await tier.mustOwn();
    await tier.engine.shards.first.confirm();
    team.mustLast();
    const { head } = this.#sets;
    if (head?.foreignSet !== foreignSet || head.sets.length === 0) return false;
    const isMoreDue = await this.#deleteDue(ledger, head, uses, patrol);
    await this.#condemn(ledger, head, verdicts, left);
    if (listed !== null)
      await ledger.change(ledger.book.streams, (quarantine) => collectStreams(tier, { listed, head, ...uses }, quarantine));
    if (streams !== null) await this.#checkStreams(streams, patrol);
    else if (isRegular) this.#roundsUntilStreams--;
    await patrol.end();
    await ledger.save();
    this.#count(ledger, patrol);
    await this.#compact(verdicts, uses, patrol);
    return isMoreDue || left.length >= tasksPerNode / 2 || ledger.book.hurriedShare > 0;
  }

  async #condemn(ledger: Ledger, { sets }: Head, verdicts: ReadonlyMap<string, Verdict>, tasks: readonly LeftBlob[]): Promise<void> {
    const { tier, callsOf } = this.#node;
    const since = { timeMs: latestMs(tier.clock), setNumber: sets.at(-1)?.number ?? Infinity };
    const dead = [...verdicts].filter(([, { use }]) => use === "unused" || use === "queued");
    await ledger.add(dead.map(([blob, { sizeBytes }]) => ({ unit: blobKey(blob), ...since, sizeBytes })));
    await ledger.save();
    const byNode = Map.groupBy(tasks, ({ shard }) => tier.engine.shards.team.ownerOf(shard));
    await inParallel(byNode, 8, ([node, done]) => callsOf(node).tierLeftBlobs(done, 0));
  }

  /** One page. True if more is due. */
  async #deleteDue(ledger: Ledger, head: Head, uses: Uses, { sizes }: Patrol): Promise<boolean> {
    const { tier } = this.#node;
    const { team } = tier.engine.shards;
    const nowMs = latestMs(tier.clock);
    const isDue = (one: Condemned): boolean => dueForDeletion(one, head, earliestMs(tier.clock));
    const blobOf = ({ unit }: Condemned): string => unit.slice(blobKey("").length);
    const dueSlices = (): Slice[] =>
      ledger.book.slices.filter(({ first }) => first !== null && (first.timeMs > nowMs || isDue({ unit: blobKey(""), ...first })));
    const countMax = this.#blobsPerPage * (uses.isListed ? 1 : 64);
    const [slices, blobs]: [Slice[], string[]] = [[], []];
    await inParallel(dueSlices(), 8, async (slice) => {
      if (blobs.length >= countMax) return;
      slices.push(slice);
      for (const one of (await ledger.quarantineOf(slice)).values()) if (isDue(one) && blobs.length < countMax) blobs.push(blobOf(one));
    });
    const verdicts = await judge(this.#node, blobs, uses);
    await inParallel(slices, 4, (slice) =>
      ledger.change(slice, (quarantine) =>
        inParallel([...quarantine.values()], 4, async (one) => {
          const verdict = verdicts.get(blobOf(one));
          // A time from a clock that was ahead would keep the blob until then.
          if (verdict === undefined || !isDue(one)) return void quarantine.set(one.unit, { ...one, timeMs: Math.min(one.timeMs, nowMs) });
          quarantine.delete(one.unit);
          if (verdict.use !== "unused") return;
          team.mustLast();
          tier.mustBeActive();
          assert(isBlob(blobOf(one)), "only an object of cfs is deleted");
          await tier.bucket.delete(one.unit);
          sizes.delete(blobOf(one));
          this.deletedBytes += one.sizeBytes ?? 0;
          tier.logger.info("deleted from the bucket what no set uses", { object: one.unit, unusedSinceSet: one.setNumber });
        }),
      ),
    );
    this.dueBytes = dueSlices().reduce((sum, { garbageBytes }) => sum + garbageBytes, 0);
    return blobs.length >= countMax;
  }

  async #checkStreams(streams: ListedStreams, patrol: Patrol): Promise<void> {
    const needed = this.#sets.head?.sets.at(-1)?.streams ?? [];
    let isLost = false;
    await inParallel(streams.unlistedKeys(), 8, async (key) => {
      if (!isLost && needed.some(({ id }) => key.includes(id)) && (await patrol.isLost(key, 1))) isLost = true;
    });
    if (isLost) await this.#sets.startAnew();
    this.#listedBytes.streams = sumOfSizes(streams.sizes);
    this.#roundsUntilStreams = Math.floor(streams.partCount / partsPerRound);
  }

  #count({ book }: Ledger, { share, sizes, listingProblem }: Patrol): void {
    if (share > 0) [this.#listedBytes.blobs, this.listingProblem] = [Math.round(sumOfSizes(sizes) / share), listingProblem];
    const sum = (name: "garbageBytes" | "lostBytes"): number => book.slices.reduce((all, slice) => all + slice[name], book.streams[name]);
    this.figures = {
      bucketBytes: this.#listedBytes.blobs + this.#listedBytes.streams,
      garbageBytes: sum("garbageBytes"),
      lostBytes: sum("lostBytes"),
    };
  }

  async #compact(verdicts: ReadonlyMap<string, Verdict>, { isListed }: Uses, { sizes }: Patrol): Promise<void> {
    const node = this.#node;
    const thin = [...verdicts].filter(
      ([blob, one]) => one.use === "used" && isThin(one.sizeBytes || (sizes.get(blob) ?? 0), one.liveBytes),
    );
    const areKnown = isListed && thin.every(([, { liveIds }]) => liveIds.length > 0);
    const ids = Map.groupBy(
      thin.flatMap(([, { liveIds }]) => liveIds),
      (id) => node.ownerOf(id),
    );
    const blobs = thin.map(([blob]) => blob);
    await excused(node.callsOf.everywhere((calls, number) => calls.tierCompact(blobs, areKnown ? (ids.get(number) ?? []) : null)));
  }
}

function sumOfSizes(sizes: ReadonlyMap<string, number>): number {
  return [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0);
}
