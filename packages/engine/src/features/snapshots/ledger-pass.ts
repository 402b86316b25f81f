/**
 * Brings the ledger of one shard up to date (docs/adr/0119-no-walks.md). It counts the lots that
 * commands have changed, and those that rest on a deleted snapshot.
 *
 * Invariants: the state has all progress, so any leader can go on. The ledger only says where to
 * look: each trimmed version has a proof of its own.
 */
import { addHolding, emptyHolding, keyAfter, ledgerKeys, listVersionedKeys, lotOf, segmentKey, watchPrefix } from "@cfs/namespace";
import type { KvKey, KvState, LedgerStep, Lot, LotCount, VersionId } from "@cfs/namespace";
import { slicesOf } from "@cfs/core";
import { pagesOf } from "../../shards/walk/pages.ts";
import type { Pages } from "../../shards/walk/pages.ts";
import { HeldCount } from "./held-count.ts";
import type { HeldCountParts } from "./held-count.ts";

/** The reader trims and then commits the step, before it asks for the next page. */
export interface HeldPage {
  readonly items: readonly KvKey[];
  readonly unshown?: readonly VersionId[];
  readonly step?: LedgerStep;
}

export type HeldPages = AsyncGenerator<HeldPage, void, void>;

/** A change of any of them makes all lots due. */
export type Basis = readonly [isAdopted: number, scrubbedMs: number, tenantStamp: number];

/** The pages that are left for recounts after a scrub, in one pass over all shards. */
export interface RecountAllowance {
  pageCount: number;
}

const keysPerPage = 256;
/** It follows the stored basis during a count that only confirms right figures. */
const recountMark = 1;
/** A command ends with the lot that reaches so many cuts, versions and segments. */
const rowsPerCommand = 1_024;
/** A count can make further lots due, and so can the trimming after it. */
const sweepsMax = 3;
/** The kinds of lots, in the order of a listing. */
const letters = "EFSX";

/** Shared segments are counted by their back references. */
export function hasLedger({ figures, references }: KvState): boolean {
  return figures.areKept && references.pass === "ended";
}

function goneCutsOf({ ledger, versions }: KvState): number[] {
  const kept = new Set(versions.cuts.kept);
  return [...(ledger.head?.sum.ownBytes.keys() ?? [])].filter((cut) => !kept.has(cut));
}

export async function isLedgerDue(state: KvState, basis: readonly number[]): Promise<boolean> {
  const { head } = state.ledger;
  if (head === null) return state.versions.newest > 0;
  return head.cursor !== "" || head.basis.join() !== basis.join() || goneCutsOf(state).length > 0 || state.ledger.hasDueLots();
}

export class LedgerPass {
  readonly #parts: HeldCountParts;
  readonly #state: KvState;
  readonly #allowance: RecountAllowance;
  #hasMadeWork = true;

  constructor(parts: HeldCountParts, state: KvState, allowance: RecountAllowance) {
    this.#parts = parts;
    this.#allowance = allowance;
    this.#state = state;
  }

  async *pages(basis: Basis): HeldPages {
    const { ledger } = this.#state;
    // A listing goes to its end first, so a basis that keeps changing starves no lot.
    yield* this.#list(basis);
    const isOutdated = ledger.head?.cursor === "" && ledger.head.basis.join() !== basis.join();
    const mustCount = isOutdated && (!this.#isRightFor(basis) || this.#allowance.pageCount > 0);
    if (mustCount) yield* this.#audit();
    const goneCuts = goneCutsOf(this.#state);
    for (const cut of goneCuts) yield* this.#wake(cut);
    if (ledger.head === null) yield* this.#clear();
    if (mustCount || ledger.head === null)
      yield { items: [], step: { kind: "list", basis: this.#isRightFor(basis) ? [...basis, recountMark] : basis, cursor: "E", due: [] } };
    yield* this.#list(basis);
    for (let sweep = 0; sweep < sweepsMax; sweep++) if (this.#hasMadeWork) yield* this.#sweep();
    for (const cut of goneCuts)
      if ((await ledger.list(watchPrefix(cut), null, 1)).length === 0) yield { items: [], step: { kind: "forget", cut } };
  }

  /** A scrub alone changes no figure. */
  #isRightFor([isAdopted, , tenantStamp]: Basis): boolean {
    const stored = this.#state.ledger.head?.basis;
    return stored?.[0] === isAdopted && stored[2] === tenantStamp;
  }

  #keysBelow(prefix: KvKey): Pages<KvKey> {
    return pagesOf<KvKey>(keysPerPage, (last) => this.#state.ledger.list(prefix, last, keysPerPage));
  }

  async *#clear(): HeldPages {
    for (const prefix of [ledgerKeys.holding, ledgerKeys.due, ledgerKeys.watch])
      for await (const { items } of this.#keysBelow(prefix))
        if (items.length > 0) yield { items: [], step: { kind: "clear", keys: items.map((key) => prefix + key) } };
  }

  /** Gives the ledger up unless its sum is that of its holdings. Only this pass changes them. */
  async *#audit(): HeldPages {
    const { ledger } = this.#state;
    const rest = structuredClone(ledger.head?.sum ?? emptyHolding());
    for await (const { items } of this.#keysBelow(ledgerKeys.holding)) {
      for (const lot of items) addHolding(rest, ledger.holdingOf(lot) ?? emptyHolding(), -1);
      yield { items: [] };
    }
    const amounts = [rest.totalBytes, ...rest.ownBytes.values(), ...rest.bytesByTenant.values()];
    if (amounts.some((bytes) => bytes !== 0)) yield { items: [], step: { kind: "clear", keys: [] } };
  }

  /** Makes all lots due. Their holdings count until they are replaced. */
  async *#list(basis: Basis): HeldPages {
    const { ledger } = this.#state;
    for (let head = ledger.head; head !== null && head.cursor !== ""; head = ledger.head) {
      // A recount goes in slices, so the trimmer rests and counts new changes between them.
      if (head.basis[basis.length] === recountMark && this.#isRightFor(basis) && this.#allowance.pageCount-- <= 0) return;
      const due = new Set<Lot>();
      let { cursor } = head;
      for (let isFull = false; !isFull && cursor !== "";) {
        const letter = cursor.charAt(0);
        const keys =
          letter === "S"
            ? (await ledger.list(ledgerKeys.holding, cursor, keysPerPage)).filter((lot) => lot.startsWith(letter))
            : await listVersionedKeys(this.#state, keyAfter(cursor), `${letter}\xff`, keysPerPage, true);
        for (const key of keys) due.add(letter === "S" ? key : lotOf(key));
        isFull = keys.length === keysPerPage;
        cursor = keys[keysPerPage - 1] ?? letters.charAt(letters.indexOf(letter) + 1);
      }
      yield {
        items: [],
        step: { kind: "list", basis: cursor === "" ? head.basis.slice(0, basis.length) : head.basis, cursor, due: [...due] },
      };
    }
  }

  async *#wake(cut: number): HeldPages {
    const { ledger } = this.#state;
    for await (const { items } of this.#keysBelow(watchPrefix(cut))) {
      if (ledger.head === null) return;
      // No count would remove a watch that its holding lacks.
      const isSound = items.every((lot) => ledger.holdingOf(lot)?.ownBytes.has(cut) === true);
      const due = items.filter((lot) => ledger.changeCountOf(lot) === 0);
      if (!isSound) yield { items: [], step: { kind: "clear", keys: [] } };
      else yield { items: [], ...(due.length > 0 && { step: { kind: "count", counts: [], due } }) };
    }
  }

  async *#sweep(): HeldPages {
    this.#hasMadeWork = false;
    for await (const { items } of this.#keysBelow(ledgerKeys.due))
      for (const lots = items.toReversed(); lots.length > 0;) {
        if (this.#state.ledger.head === null) return;
        yield* this.#countSome(lots);
      }
  }

  /** Takes them from the end of `lots`. */
  async *#countSome(lots: Lot[]): HeldPages {
    const { ledger } = this.#state;
    const [counts, unshown, segments] = [[] as LotCount[], [] as VersionId[], new Set<Lot>()];
    for (let cutCount = 0; lots.length > 0 && cutCount + unshown.length + segments.size < rowsPerCommand;) {
      const lot = lots.pop() as Lot;
      const [changeCount, count] = [ledger.changeCountOf(lot), new HeldCount(this.#parts, this.#state)];
      const holding = await count.ofLot(lot);
      const cuts = [...(holding?.ownBytes.keys() ?? [])];
      // A cut gets its name without an entry in this shard, and only then can it be trimmed.
      counts.push({ lot, holding, changeCount: cuts.every((cut) => this.#parts.named.has(cut)) ? changeCount : 0 });
      cutCount += cuts.length;
      for (const id of count.unshown) unshown.push(id);
      for (const id of count.segments) segments.add(segmentKey(id));
      yield { items: [lot] };
    }
    const unknown = [...segments].filter((lot) => ledger.changeCountOf(lot) === 0 && ledger.holdingOf(lot) === null);
    this.#hasMadeWork ||= unknown.length + unshown.length > 0;
    for (const due of slicesOf(unknown, rowsPerCommand)) yield { items: [], step: { kind: "count", counts: [], due } };
    yield { items: [], unshown, step: { kind: "count", counts, due: [] } };
  }
}
