/**
 * Limits and weights: the scheduler of this node, and on the coordinator the book of
 * all nodes.
 *
 * Invariant: without a rule, nothing here sets a timer or calls another node. So nodes of an older
 * release get no call.
 */
import { CfsError, Serial, tenantIdOf } from "@cfs/core";
import type { ClientId, Clock, Logger } from "@cfs/core";
import type { RateEntry } from "@cfs/namespace";
import type { Connection, PayloadPool, PeerIdentity } from "@cfs/rpc";
import { backgroundKey, clientKey, PacedConnection, RateBook, RateScheduler, tenantKey } from "@cfs/session/server";
import type { PacedConnectionParts, RateFigures, RateRule, RateUse, Sharing } from "@cfs/session/server";
import type { Shards } from "../shards/shards.ts";
import type { Called } from "../shards/team.ts";
import { excused } from "../shards/workers/worker-guard.ts";

export interface RatesParts {
  readonly shards: Pick<Shards, "team" | "first" | "offer" | "onRoster">;
  readonly sharing: Sharing;
  readonly pool: PayloadPool;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface RateCalls {
  ratesSet(rules: readonly RateRule[]): void;
  ratesSettle(node: number, uses: readonly RateUse[]): ReturnType<RateBook["settle"]>;
  ratesHurry(clientId: ClientId): void;
  /** The caller has rules from an earlier roster, and may have missed the end of the last one. */
  ratesReview(): Promise<void>;
}

export interface NamedRateFigures extends RateFigures {
  readonly name: string;
}

export const backgroundEntry: RateEntry = { key: backgroundKey, name: "background", bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };

function ruleOf({ key, bytesPerSec, opsPerSec, weight, latencyMs }: RateEntry): RateRule {
  return { key, bytesPerSecond: bytesPerSec, operationsPerSecond: opsPerSec, weight, latencyTargetMs: latencyMs };
}

function keysOf(identity: PeerIdentity | null, host: string): string[] {
  return [tenantKey(tenantIdOf(identity?.grants ?? [])), clientKey(identity?.id ?? host)];
}

export class Rates {
  readonly #parts: RatesParts;
  readonly #callsOf: (node: number) => Called<RateCalls>;
  readonly #scheduler: RateScheduler;
  readonly #book: RateBook;
  readonly #background: ReturnType<RateScheduler["open"]>;
  readonly #pacing: PacedConnectionParts;
  /** The newest connection of each mount. */
  readonly #connections = new Map<ClientId, PacedConnection>();
  /** The mounts for which other nodes are being called. */
  readonly #hurrying = new Set<ClientId>();
  readonly #publications = new Serial();
  #published: ReadonlyMap<string, RateEntry> = new Map();

  constructor(parts: RatesParts) {
    this.#parts = parts;
    this.#book = new RateBook(parts.clock);
    this.#callsOf = this.#offer();
    parts.shards.onRoster(() => this.#review());
    const team = (): Shards["team"] => this.#parts.shards.team;
    this.#scheduler = new RateScheduler({
      ...parts,
      get nodeCount() {
        return team().present.length;
      },
      settle: (uses) => this.#callsOf(team().coordinator).ratesSettle(team().self, uses),
    });
    this.#background = this.#scheduler.open([backgroundKey]);
    this.#pacing = {
      ...parts,
      scheduler: this.#scheduler,
      keysOf,
      hurryElsewhere: (clientId) => this.#hurryElsewhere(clientId),
      onHello: (clientId, connection) => this.#connections.set(clientId, connection),
      onEnded: (clientId, connection) => this.#connections.get(clientId) === connection && this.#connections.delete(clientId),
    };
  }

  #review(): void {
    const { shards } = this.#parts;
    if (!this.#scheduler.isOn) return;
    this.#callsOf(shards.team.coordinator)
      .ratesReview()
      .catch((reason: unknown) => this.#parts.logger.debug("the limits were not reviewed", { reason: CfsError.from(reason).message }));
  }

  #offer(): (node: number) => Called<RateCalls> {
    return this.#parts.shards.offer<RateCalls>(
      {
        ratesSet: (rules) => this.#scheduler.setRules(rules),
        ratesSettle: (node, uses) => this.#book.settle(node, uses),
        ratesHurry: (clientId) => this.#connections.get(clientId)?.hurry(),
        ratesReview: async () => (this.#entries.size === 0 ? this.publish() : undefined),
      },
      ["ratesSettle", "ratesHurry"],
    );
  }

  pace(connection: Connection): Connection {
    return new PacedConnection(this.#pacing, connection);
  }

  /** Runs `work` when the weight of background work allows it. It moves about so many bytes. */
  inBackground<Result>(bytes: number, work: () => Promise<Result>): Promise<Result> {
    if (!this.#scheduler.isOn) return work();
    const job = { bytes, operations: 0, loadBytes: bytes, isTimed: false };
    const turn = new Promise<() => void>((begin) => this.#scheduler.add(this.#background, { ...job, begin }));
    return excused(turn).then((end) => work().finally(end));
  }

  #hurryElsewhere(clientId: ClientId): void {
    if (this.#hurrying.has(clientId)) return;
    this.#hurrying.add(clientId);
    void Promise.all(this.#parts.shards.team.others.map((node) => this.#callsOf(node).ratesHurry(clientId)))
      .catch((reason: unknown) => this.#parts.logger.debug("a limit was not lifted", { reason: CfsError.from(reason).message }))
      .finally(() => this.#hurrying.delete(clientId));
  }

  /** Background work has a rule as soon as anybody has one. */
  get #entries(): Map<string, RateEntry> {
    if (!this.#parts.shards.team.isCoordinator) throw new CfsError("AGAIN", "this server does not coordinate any more");
    const { tenants, rates } = this.#parts.shards.first.state.trust();
    const entries = [...[...tenants.values()].map((tenant) => ({ ...tenant, key: tenantKey(tenant.id) })), ...rates.values()];
    if (entries.length > 0 && !rates.has(backgroundKey)) entries.push(backgroundEntry);
    return new Map(entries.map((entry) => [entry.key, entry]));
  }

  /** For the coordinator, in each roster. */
  async start(): Promise<void> {
    if (this.#entries.size > 0) await this.publish();
  }

  /** For the coordinator, after a change of tenants or rates. Resolves when all nodes obey. */
  publish(): Promise<void> {
    return this.#publications.run(async () => {
      this.#published = this.#entries;
      const rules = [...this.#published.values()].map(ruleOf);
      this.#book.setRules(rules);
      await Promise.all(this.#parts.shards.team.present.map((node) => this.#callsOf(node).ratesSet(rules)));
    });
  }

  /** Only on the coordinator. */
  get figures(): NamedRateFigures[] {
    return this.#book.figures.map((one) => ({ ...one, name: this.#published.get(one.rule.key)?.name ?? "" }));
  }

  close(): Promise<void> {
    return this.#scheduler.close();
  }
}
