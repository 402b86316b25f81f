/**
 * Counts the file data that only snapshots hold, and gives up what none of them shows.
 *
 * A pass reads what has changed in the ledger of a shard. Under older rules it reads all versions
 * of content. Passes take a twentieth of the time at most, unless somebody asks.
 */
import { CfsError, Serial, slicesOf, waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import { changeItemsMax, keyAfter, listVersionedKeys } from "@cfs/namespace";
import type { Holding, KvKey, KvState } from "@cfs/namespace";
import type { Shard } from "@cfs/replication";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { pagesOf } from "../../shards/walk/pages.ts";
import { Rest, Walk } from "../../shards/walk/walk.ts";
import { HeldCount } from "./held-count.ts";
import type { HeldCountParts } from "./held-count.ts";
import { hasLedger, isLedgerDue, LedgerPass } from "./ledger-pass.ts";
import type { Basis, HeldPage, HeldPages, RecountAllowance } from "./ledger-pass.ts";
import { SnapshotTenants } from "./snapshot-tenants.ts";
import { changeSnapshotsIn } from "./snapshots.ts";
import type { Snapshots } from "./snapshots.ts";
import { Trimmer } from "./trimmer.ts";
import type { Views } from "../../shards/views/views.ts";

export interface HeldSpaceParts {
  readonly shards: Shards;
  readonly views: Views;
  readonly snapshots: Pick<Snapshots, "list">;
  readonly clock: Clock;
}

export interface Held {
  /** What the deletion of all snapshots would free. */
  readonly totalBytes: number;
  /** By cut: what the deletion of that snapshot alone would free. */
  readonly ownBytes: readonly (readonly [cut: number, bytes: number])[];
  /** False: some shards have changed since they were counted. */
  readonly isCurrent: boolean;
}

interface HeldCalls {
  heldBySnapshots(waitMs: number): Promise<Held>;
  heldByTenant(root: InodeNumber): number;
}

const keysPerPage = 64;
const restTimes = 19;
const recountPagesPerPass = 8;

export class HeldSpace {
  readonly #parts: HeldSpaceParts;
  readonly #callsOf: CallsOf<HeldCalls>;
  /** Of shards without a whole ledger. An index of -1: the count must be repeated in any case. */
  #counts = new Map<Shard, { readonly appliedIndex: number; readonly holding: Holding }>();
  readonly #turns = new Serial();
  /** The pass that has not begun yet. */
  #next: Promise<void> | null = null;
  readonly #rest: Rest;
  readonly #tenants: SnapshotTenants;
  readonly walk: Walk = new Walk();

  constructor(parts: HeldSpaceParts) {
    this.#parts = parts;
    parts.shards.onRoster(() => (this.#counts = parts.shards.carry(this.#counts)));
    this.#rest = new Rest(parts.clock, restTimes);
    this.#tenants = new SnapshotTenants(parts.views);
    this.#callsOf = parts.shards.offer<HeldCalls>({
      heldBySnapshots: (waitMs) => this.#own(waitMs),
      heldByTenant: (root) => this.#holdings.reduce((sum, { bytesByTenant }) => sum + (bytesByTenant.get(root) ?? 0), 0),
    });
  }

  /** On the coordinator. Waits for so long for a new count, and takes the last one otherwise. */
  async everywhere(waitMs: number): Promise<Held> {
    const { team, first } = this.#parts.shards;
    const nodes = first.state.versions.newest === 0 ? [] : team.nodes;
    const all = await Promise.all(nodes.map((node) => this.#callsOf(node).heldBySnapshots(waitMs)));
    return sumOfHeld(all);
  }

  /**
   * What the snapshots of a tenant have and its files have lost, at the last count. The sum of
   * their `ownBytes` would lack all that two of them share. It needs rules version 10.
   */
  async ofTenant(root: InodeNumber): Promise<number> {
    const all = await this.#callsOf.everywhere((calls) => calls.heldByTenant(root));
    return all.reduce((sum, bytes) => sum + bytes, 0);
  }

  async #own(waitMs: number): Promise<Held> {
    let isCounted = false;
    // The worker reports what keeps a pass from ending.
    const counting = (): Promise<unknown> => this.#pass().then(() => (isCounted = true), CfsError.from);
    if (waitMs > 0) await waitAtMost(this.#parts.clock, waitMs, counting());
    const isCurrent = isCounted || (await this.#findStale()).length === 0;
    return {
      ...sumOfHeld(this.#holdings.map(({ totalBytes, ownBytes }) => ({ totalBytes, ownBytes: [...ownBytes], isCurrent }))),
      isCurrent,
    };
  }

  /** In the shards of this node, at the last count. */
  get totalBytes(): number {
    return this.#holdings.reduce((sum, { totalBytes }) => sum + totalBytes, 0);
  }

  get #holdings(): Holding[] {
    const shards = this.#parts.shards.list.filter(({ isLed, state }) => isLed && state.versions.newest > 0);
    return shards.flatMap((shard) => this.#counts.get(shard)?.holding ?? shard.state.ledger.head?.sum ?? []);
  }

  /** With the scrub in it, no fault of a ledger lasts. */
  async #basisOf(state: KvState): Promise<Basis> {
    const scrub = state.scrub();
    return [Number(state.versions.cuts.isAdopted), scrub?.isScrubbed === true ? scrub.checkedMs : 0, await this.#tenants.stampOf(state)];
  }

  /** The shards that need a pass. */
  async #findStale(): Promise<Shard[]> {
    const stale: Shard[] = [];
    for (const shard of this.#parts.shards.list) {
      const { state } = shard;
      if (!shard.isLed || (state.versions.newest === 0 && state.ledger.head === null)) continue;
      const isStale = hasLedger(state)
        ? this.#counts.has(shard) || (await isLedgerDue(state, await this.#basisOf(state)))
        : this.#counts.get(shard)?.appliedIndex !== shard.appliedIndex;
      if (isStale) stale.push(shard);
    }
    return stale;
  }

  /** A step of the worker. */
  async passIfDue(): Promise<void> {
    if (this.#rest.isOver) await this.#pass();
  }

  #pass(): Promise<void> {
    return (this.#next ??= this.#turns.run(async () => {
      this.#next = null;
      const stale = this.walk.isClosed ? [] : await this.#findStale();
      if (stale.length === 0) return;
      await this.walk.run({
        pages: this.#rest.after(this.#pagesOf(stale)),
        step: async ({ shard, unshown = [], step }) => {
          shard.mustLead();
          for (const versions of slicesOf(unshown, changeItemsMax)) await changeSnapshotsIn(shard, { kind: "trim", versions });
          if (step !== undefined)
            await shard.commit({ type: "changeLedger", step }, `shard ${shard.id} rejected the count of its snapshots`);
        },
      });
    }));
  }

  async *#pagesOf(shards: readonly Shard[]): AsyncGenerator<HeldPage & { readonly shard: Shard }, void, void> {
    const { snapshots, views, clock } = this.#parts;
    const list = await snapshots.list();
    const named = new Map(list.map((snapshot) => [snapshot.cut, snapshot]));
    const parts = { trimmer: new Trimmer(views, list), tenants: this.#tenants, named, clock };
    const allowance = { pageCount: recountPagesPerPass };
    for (const shard of shards) {
      const { state } = shard;
      shard.mustLead();
      const pages = hasLedger(state) ? this.#countLedger(parts, shard, allowance) : this.#countWhole(parts, shard);
      for await (const page of pages) yield { ...page, shard };
    }
  }

  /** The last figures stand meanwhile, because a ledger that is built again begins at zero. */
  async *#countLedger(parts: HeldCountParts, shard: Shard, allowance: RecountAllowance): HeldPages {
    const { state } = shard;
    const { head } = state.ledger;
    if (head !== null && !this.#counts.has(shard)) this.#counts.set(shard, { appliedIndex: -1, holding: structuredClone(head.sum) });
    yield* new LedgerPass(parts, state, allowance).pages(await this.#basisOf(state));
    if (state.ledger.head !== null) this.#counts.delete(shard);
  }

  async *#countWhole(parts: HeldCountParts, shard: Shard): HeldPages {
    const { state } = shard;
    // A cut gets its name without an entry in this shard, and only then can it be trimmed.
    const appliedIndex = state.versions.cuts.kept.every((cut) => parts.named.has(cut)) ? shard.appliedIndex : -1;
    const count = new HeldCount(parts, state);
    for (const letter of state.trees.number > 0 ? "EFX" : "EF") {
      const list = (last: KvKey | null): Promise<KvKey[]> =>
        listVersionedKeys(state, keyAfter(last ?? letter), `${letter}\xff`, keysPerPage, true);
      for await (const { items } of pagesOf(keysPerPage, list)) {
        shard.mustLead();
        for (const key of items) await count.addRecord(key, "here");
        yield { items, unshown: count.unshown.splice(0) };
      }
    }
    await count.addShared();
    if (shard.isLed) this.#counts.set(shard, { appliedIndex, holding: count.holding });
  }

  close(): Promise<void> {
    this.walk.close();
    return this.#turns.ended();
  }
}

function sumOfHeld(all: readonly Held[]): Held {
  const own = new Map<number, number>();
  for (const [cut, bytes] of all.flatMap(({ ownBytes }) => ownBytes)) own.set(cut, (own.get(cut) ?? 0) + bytes);
  const totalBytes = all.reduce((sum, held) => sum + held.totalBytes, 0);
  return { totalBytes, ownBytes: [...own], isCurrent: all.every(({ isCurrent }) => isCurrent) };
}
