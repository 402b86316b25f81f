/**
 * The coordinator's side of a screening: it begins one or finds it under way, waits for its end,
 * and gathers the suspects. It remembers nothing, so any later coordinator can take its place.
 */
import { CfsError, pause, wallMs } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { isSuspectPass, rulesWithScreening, unevenLinks } from "@cfs/namespace";
import type { CheckScope, SegmentSpan } from "@cfs/namespace";
import type { Inspection } from "../../shards/inspection.ts";
import type { Shards } from "../../shards/shards.ts";
import type { CallsOf } from "../../shards/team.ts";
import { countsOf } from "./checker.ts";
import type { Checker, CheckerCalls, ShardStanding } from "./checker.ts";
import type { ItemCounts } from "./item-pace.ts";

export interface ScreeningParts {
  readonly engine: { readonly checker: Pick<Checker, "callsOf" | "ownProgress">; readonly inspection: Inspection; readonly shards: Shards };
  readonly clock: Clock;
}

export interface Suspects {
  /** Undefined: all records. */
  readonly scope: CheckScope | undefined;
  readonly spans: readonly SegmentSpan[];
  readonly drives: ReadonlySet<number>;
}

const pollMs = 250;

export class Screening {
  readonly #parts: ScreeningParts;
  readonly #callsOf: CallsOf<CheckerCalls>;
  /** Null unless it is waited for. */
  counts: ItemCounts | null = null;
  /** The wall time of its beginning, if an earlier call has begun it. Otherwise 0. */
  earlierMs = 0;
  /** 0 until it has begun, or was found. */
  id = 0;

  constructor(parts: ScreeningParts) {
    this.#parts = parts;
    this.#callsOf = parts.engine.checker.callsOf.pinned();
  }

  get #isKnown(): boolean {
    return (this.#parts.engine.shards.map?.rulesVersion ?? 1) >= rulesWithScreening;
  }

  /** Null if a node cannot screen. */
  async #standings(): Promise<ShardStanding[] | null> {
    const nodes = await this.#callsOf.everywhere((calls) => calls.screeningStandings());
    return nodes.every(({ isAble }) => isAble) ? nodes.flatMap(({ shards }) => shards) : null;
  }

  /** Null: nothing is cleared. One that has ended counts only if it `isWanted`. */
  async run(mayBegin: boolean, signal: AbortSignal, isWanted: (id: number) => boolean = () => false): Promise<Suspects | null> {
    const shards = this.#isKnown ? await this.#standings() : null;
    const id = shards === null ? 0 : this.#join(shards, isWanted) || (mayBegin ? await this.#begin(shards) : 0);
    this.id = id;
    if (id !== 0 && (await this.#waitFor(id, signal).finally(() => (this.counts = null)))) return this.#suspects(id);
    await this.end();
    return null;
  }

  /** 0 unless all shards have the same screening. */
  #join(shards: readonly ShardStanding[], isWanted: (id: number) => boolean): number {
    const { id = 0, begunMs = 0 } = shards[0] ?? {};
    const isOld = shards.every(({ endedMs }) => endedMs > 0) && !isWanted(id);
    if (isOld || shards.some((shard) => shard.id !== id)) return 0;
    this.earlierMs = begunMs;
    return id;
  }

  async #begin(shards: readonly ShardStanding[]): Promise<number> {
    const { engine, clock } = this.#parts;
    const begunMs = Math.max(1, wallMs(clock));
    // The index rises with each beginning. The time tells it from those before a restore.
    const id = Math.max(begunMs + engine.shards.first.appliedIndex, ...shards.map((shard) => shard.id + 1));
    await engine.inspection.whileQuiet(() => this.#callsOf.everywhere((calls) => calls.beginScreening(id, begunMs)));
    return id;
  }

  async #waitFor(id: number, signal: AbortSignal): Promise<boolean> {
    for (; ; await pause(this.#parts.clock, pollMs)) {
      signal.throwIfAborted();
      const shards = await this.#standings();
      if (shards === null) return false;
      if (shards.some((shard) => shard.id !== id)) throw stopped();
      if (shards.every(({ endedMs }) => endedMs > 0)) return true;
      this.counts = countsOf(shards);
    }
  }

  async #suspects(id: number): Promise<Suspects> {
    const all = (await this.#callsOf.everywhere((calls) => calls.screeningSuspicions(id))).flat();
    if (all.length < this.#parts.engine.shards.count) throw stopped();
    all.sort((one, other) => one.shard - other.shard);
    const passes = all.flatMap(({ pass }) => pass ?? []);
    const links = unevenLinks(passes.map((pass) => pass.links)).map((isUneven, shard) => isUneven || all[shard]?.hasDamage === true);
    const records = passes.map((pass, shard) => isSuspectPass(pass) || links[shard] === true);
    return {
      scope: passes.length === all.length ? { records, links } : undefined,
      spans: all.flatMap(({ spans }) => spans),
      drives: new Set(all.flatMap(({ drives }) => drives)),
    };
  }

  /** Stops it, or forgets its result. False if there was none. */
  async end(): Promise<boolean> {
    return this.#isKnown && (await this.#callsOf.everywhere((calls) => calls.endScreening())).includes(true);
  }
}

function stopped(): CfsError {
  return new CfsError("INTERRUPTED", "somebody has stopped the check", { details: { next: "run cfs fsck again" } });
}
