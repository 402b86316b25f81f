/**
 * The licences that a coordinator has given to the nodes (engine: licence.ts).
 *
 * Invariant: a stamp is returned only if this node has led the first shard after it came. So all
 * licences of earlier coordinators end within `licenceMs` of an election.
 */
import type { Clock } from "@cfs/core";
import { firstGroup, licenceMs } from "@cfs/engine";
import type { Replicas, Stamp } from "@cfs/engine";
import { LeadChecks } from "./lead-checks.ts";

/** The clocks of two machines differ by less in that time. */
const promiseMs = licenceMs + 100;

export class Licences {
  readonly #replicas: Replicas;
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #checks: LeadChecks;
  readonly #stamps = new Map<number, { readonly stamp: Stamp; readonly cameMs: number }>();
  readonly #untilMs = new Map<number, number>();
  readonly #earlierUntilMs: number;
  readonly term: number;

  /** One for each term of the coordinator. */
  constructor(replicas: Replicas, clock: Pick<Clock, "monotonicMs">) {
    this.#replicas = replicas;
    this.#clock = clock;
    this.#checks = new LeadChecks(replicas.driver);
    this.term = replicas.term;
    this.#earlierUntilMs = clock.monotonicMs() + promiseMs;
  }

  /** A node without a stamp serves no mount. */
  note(node: number, stamp: Stamp | undefined): void {
    const [{ driver }, cameMs] = [this.#replicas, this.#clock.monotonicMs()];
    if (stamp === undefined) {
      this.#stamps.delete(node);
      return void this.#untilMs.set(node, Math.min(this.#of(node), cameMs));
    }
    const keep = (): void => void (this.#replicas.term === this.term && this.#stamps.set(node, { stamp, cameMs }));
    if (driver.holdsLease(firstGroup)) keep();
    else this.#checks.confirm().then(keep, () => undefined);
  }

  give(node: number): Stamp | undefined {
    const last = this.#stamps.get(node);
    if (last !== undefined) this.#untilMs.set(node, Math.max(this.#of(node), last.cameMs + promiseMs));
    return last?.stamp;
  }

  #of(node: number): number {
    return this.#untilMs.get(node) ?? this.#earlierUntilMs;
  }

  untilMs(except: readonly number[]): number {
    const others = (this.#replicas.map?.nodes ?? []).filter(({ number }) => !except.includes(number));
    return Math.max(...others.map(({ number }) => this.#of(number)));
  }
}
