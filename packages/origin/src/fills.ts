/**
 * Stores fetched bytes on the drives, after the reader has got them. Small files share a segment.
 *
 * A fill that fails loses nothing: the holes stay, and the next read fetches again.
 */
import { assert, CfsError, isDefect } from "@cfs/core";
import { pieceOverheadBytes } from "@cfs/engine";
import { originItemsMax, regionBytes, shardOf } from "@cfs/namespace";
import type { OriginRange } from "@cfs/namespace";
import { ByteBudget } from "@cfs/storage";
import type { Demand } from "./demand.ts";
import { changeOriginIn } from "./origin-node.ts";
import type { OriginNode } from "./origin-node.ts";

export type FetchedRange = OriginRange & { readonly serial: number; readonly bytes: Uint8Array };

interface Batch {
  readonly id: number;
  readonly shard: number;
  readonly ranges: FetchedRange[];
  costBytes: number;
  readonly stored: PromiseWithResolvers<boolean>;
  readonly cancel: () => void;
}

/** Of the usable space. Below this much free space a read fills nothing. */
export const fillShareMin = 0.05;
/** A batch waits so long for more. Readers find its bytes in memory meanwhile. */
const gatherMs = 200;
/** A burst of fills must not take the buffers that reads and writes of programs need. */
const storingBytesMax = 12 << 20;

export class Fills {
  readonly #node: OriginNode;
  readonly #demand: Demand;
  readonly #storing = new ByteBudget(storingBytesMax);
  readonly #batches = new Map<string, Batch>();

  constructor(node: OriginNode, demand: Demand) {
    this.#node = node;
    this.#demand = demand;
  }

  get hasRoom(): boolean {
    const { capacity } = this.#node.parts.engine;
    return !this.#node.isClosed && !this.#demand.isAwaited && capacity.availableBytes > fillShareMin * capacity.report.emptyBytes;
  }

  /** Resolves with true when reads find the bytes in the file. */
  add(id: number, range: FetchedRange): Promise<boolean> {
    // A claim has waited for its space, as a write does.
    if (!this.hasRoom && !this.#node.pinned.has(range.ino)) return Promise.resolve(false);
    const { engine, clock } = this.#node.parts;
    const shard = shardOf(range.ino, engine.shards.count);
    const key = `${id} ${shard}`;
    const { rawBytesMax } = engine.work.writer;
    const costBytes = Math.min(regionBytes, range.lengthBytes + pieceOverheadBytes);
    if ((this.#batches.get(key)?.costBytes ?? 0) + costBytes > rawBytesMax) this.#send(key);
    const batch = this.#batches.get(key) ?? {
      ...{ id, shard, ranges: [], costBytes: 0 },
      stored: Promise.withResolvers<boolean>(),
      cancel: clock.after(gatherMs, () => this.#send(key)),
    };
    this.#batches.set(key, batch);
    batch.ranges.push(range);
    batch.costBytes += costBytes;
    if (batch.ranges.length === originItemsMax || batch.costBytes >= rawBytesMax) this.#send(key);
    return batch.stored.promise;
  }

  /** Nothing waits for more. */
  flush(): void {
    for (const key of this.#batches.keys()) this.#send(key);
  }

  #send(key: string): void {
    const batch = this.#batches.get(key);
    if (batch === undefined) return;
    this.#batches.delete(key);
    batch.cancel();
    this.#node.own(this.#storing.run(batch.costBytes, () => this.#store(batch)).then(batch.stored.resolve));
  }

  async #store({ id, shard, ranges, costBytes }: Batch): Promise<boolean> {
    const { engine, logger } = this.#node.parts;
    if (this.#node.isClosed || !engine.shards.has(shard)) return false;
    try {
      engine.capacity.spend(Math.ceil(costBytes * engine.cost.writeFactor));
      const { segment, extents } = await engine.work.writer.write(
        ranges.map(({ ino, offsetBytes, lengthBytes, bytes }) => ({ ino, offsetBytes, lengthBytes, views: [bytes] })),
      );
      const pieces = ranges.flatMap(({ ino, serial, offsetBytes, lengthBytes }, at) => {
        let endBytes = offsetBytes;
        const own = (extents[at] ?? []).map((extent) => ({
          ino,
          serial,
          offsetBytes: (endBytes += extent.lengthBytes) - extent.lengthBytes,
          ...extent,
        }));
        assert(endBytes === offsetBytes + lengthBytes, "a segment has all bytes of its pieces");
        return own;
      });
      await changeOriginIn(engine.shards, shard, { kind: "fill", id, segment, pieces });
      return true;
    } catch (reason) {
      if (isDefect(reason)) throw reason;
      logger.debug("fetched bytes of an origin were not stored", { reason: CfsError.from(reason).message });
      return false;
    }
  }
}
