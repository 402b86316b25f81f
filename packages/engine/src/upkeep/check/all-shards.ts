/**
 * The segments and repairs of all shards, for scrub and fsck. Each call goes to the shard's node.
 * It is for one roster, so a check repairs nothing after another coordinator may have done so.
 */
import { CfsError } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import {
  decodeCommand,
  encodeCommand,
  listSegments,
  listSegmentsToCheck,
  rulesWithDerivedKeys,
  segmentSums,
  shardOfSegment,
} from "@cfs/namespace";
import type { Command, DamagedSegment, Segment, SegmentSpan, SegmentSums } from "@cfs/namespace";
import { fragmentBlockBytes } from "@cfs/storage";
import type { SegmentStore } from "@cfs/storage";
import { mendDerived } from "../derived/mend-derived.ts";
import type { Repairer, RepairProblem } from "../repair/repairer.ts";
import { usersOf } from "../repair/segment-users.ts";
import type { SegmentUsers } from "../repair/segment-users.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf, Team } from "../../shards/team.ts";

export interface AllShardsParts {
  readonly shards: Shards;
  readonly segments: SegmentStore;
  readonly repairer: Repairer;
}

type Page = readonly (Segment | DamagedSegment)[];
type OnDamaged = (record: DamagedSegment) => void;

interface ShardCalls {
  /** Release 0.3.0 neither gives nor heeds a `limit`, and knows no damaged records in a page. */
  segmentPage(shard: number, after: SegmentId | 0, limit?: number): Promise<Page>;
  segmentSumsOf(shard: number): Promise<SegmentSums | null>;
  mendLists(shard: number): Promise<number>;
  segment(id: SegmentId): Segment | null;
  usersOf(ids: readonly SegmentId[]): Promise<SegmentUsers>;
  repair(id: SegmentId, fragment: number): void;
  repairMissing(): Promise<number>;
  repaired(): Promise<readonly RepairProblem[]>;
  commit(shard: number, command: Uint8Array, refusal: string): Promise<void>;
  forgetDamage(): Promise<void>;
}

const segmentsPerPage = 256;

function* soundIn(page: Page, onDamaged: OnDamaged | undefined): Generator<Segment> {
  for (const record of page) {
    if (!("damage" in record)) yield record;
    else if (onDamaged === undefined) throw new CfsError("CORRUPT", record.damage);
    else onDamaged(record);
  }
}

/** A damaged sum ends the search. The check then reports it, and queues what it finds itself. */
function unlessDamaged(reason: unknown): number {
  if (reason instanceof CfsError && reason.code === "CORRUPT") return 0;
  throw reason;
}

export class AllShards {
  readonly #team: Team;
  readonly #hasLists: () => boolean;
  readonly #callsOf: CallsOf<ShardCalls>;

  constructor(parts: AllShardsParts) {
    const { shards, repairer } = parts;
    this.#team = shards.team;
    this.#hasLists = () => (shards.map?.rulesVersion ?? 1) >= rulesWithDerivedKeys;
    this.#callsOf = shards.team.offer<ShardCalls>(
      {
        segmentPage: (shard, after, limit) =>
          (limit === undefined ? listSegments : listSegmentsToCheck)(shards.at(shard).state, after, limit ?? segmentsPerPage),
        segmentSumsOf: (shard) => segmentSums(shards.at(shard).state),
        mendLists: (shard) => mendDerived(shards.at(shard), () => this.#team.mustLast()),
        segment: (id) => structuredClone(shards.segment(id)),
        usersOf: (ids) => usersOf(parts, ids),
        repair: (id, fragment) => repairer.retry(id, fragment),
        repairMissing: () => repairer.addMissing().catch(unlessDamaged),
        repaired: () => repairer.drain().then(() => repairer.progress.problems),
        commit: (shard, command, refusal) => shards.commit(shard, decodeCommand(command), refusal),
        forgetDamage: () => repairer.damage.endContradictions(),
      },
      ["commit"],
    );
  }

  /** In ascending order. */
  async *segments(after: SegmentId | 0 = 0, onDamaged?: OnDamaged): AsyncGenerator<Segment> {
    for (const shard of this.#team.owners.keys()) {
      let page: Page = [];
      do {
        page = await this.#callsOf.ofShard(shard).segmentPage(shard, page.at(-1)?.id ?? after, segmentsPerPage);
        yield* soundIn(page, onDamaged);
      } while (page.length === segmentsPerPage);
    }
  }

  /** What its fragments take. Null while a shard has no sums. */
  async bytesOn(drive: number): Promise<number | null> {
    let bytes = 0;
    for (const shard of this.#team.owners.keys()) {
      const sums = this.#hasLists() ? await this.#callsOf.ofShard(shard).segmentSumsOf(shard) : null;
      if (sums === null) return null;
      for (const sum of sums.drives) if (sum.drive === drive) bytes += sum.fragmentBytes + sum.fragmentCount * fragmentBlockBytes;
    }
    return Math.max(0, bytes);
  }

  /** Those with fragments. Null while a shard has no sums. */
  async usedDrives(): Promise<number[] | null> {
    const drives = new Set<number>();
    for (const shard of this.#team.owners.keys()) {
      const sums = this.#hasLists() ? await this.#callsOf.ofShard(shard).segmentSumsOf(shard) : null;
      if (sums === null) return null;
      for (const { drive, fragmentCount } of sums.drives) if (fragmentCount > 0) drives.add(drive);
    }
    return [...drives];
  }

  /** Each node repairs the derived keys and sums of its shards. Returns how many were wrong. */
  async mendLists(signal: AbortSignal): Promise<number> {
    const counts = await this.#callsOf.everywhere(async (calls, node) => {
      let count = 0;
      for (const [shard, owner] of this.#team.owners.entries())
        if (owner === node && this.#hasLists() && !signal.aborted) count += await calls.mendLists(shard);
      return count;
    });
    signal.throwIfAborted();
    return counts.reduce((sum, count) => sum + count, 0);
  }

  /** The same for a span, which lies in one shard. */
  async *segmentsIn([first, last]: SegmentSpan, onDamaged: OnDamaged): AsyncGenerator<Segment> {
    const shard = shardOfSegment(first);
    for (let after = first - 1; after < last;) {
      const page = await this.#callsOf.ofShard(shard).segmentPage(shard, after as SegmentId, Math.min(segmentsPerPage, last - after));
      yield* soundIn(
        page.filter(({ id }) => id <= last),
        onDamaged,
      );
      after = page[segmentsPerPage - 1]?.id ?? last;
    }
  }

  /** A copy of the record as it is now. */
  segment(id: SegmentId): Promise<Segment | null> {
    if (shardOfSegment(id) >= this.#team.owners.length) return Promise.reject(new CfsError("INVALID", `no shard has segment ${id}`));
    return this.#callsOf.ofShard(shardOfSegment(id)).segment(id);
  }

  async usersOf(ids: readonly SegmentId[]): Promise<SegmentUsers> {
    const byNode = Map.groupBy(ids, (id) => this.#callsOf.ofShard(shardOfSegment(id)));
    return (await Promise.all([...byNode].map(([calls, own]) => calls.usersOf(own)))).flat();
  }

  /** Queues the repair of a fragment. */
  repair(id: SegmentId, fragment: number): Promise<void> {
    return this.#callsOf.ofShard(shardOfSegment(id)).repair(id, fragment);
  }

  /** Queues all fragments that have to move, also those that have failed before. */
  async repairMissing(): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.repairMissing());
  }

  /** Waits for all repairs, and returns those that have failed. */
  async repaired(): Promise<readonly RepairProblem[]> {
    return (await this.#callsOf.everywhere((calls) => calls.repaired())).flat();
  }

  /** As `Shards.commit`. */
  commit(shard: number, command: Command, refusal: string): Promise<void> {
    return this.#callsOf.ofShard(shard).commit(shard, encodeCommand(command), refusal);
  }

  /** The contradictions that commands have met are not there any more. */
  async forgetDamage(): Promise<void> {
    await this.#callsOf.everywhere((calls) => calls.forgetDamage());
  }
}
