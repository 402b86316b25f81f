/**
 * Decides on the coordinator whether this cluster may write to its bucket
 * (docs/adr/0023-stamps-and-chains.md).
 *
 * A clone of the drives has the same identity. So each head has a stamp, which the first shard
 * stores before the head is written. A cluster that finds an unknown stamp is not the owner.
 */
import { CfsError, Serial } from "@cfs/core";
import type { Head } from "./bucket/catalog.ts";
import { randomHex } from "./bucket/keyring.ts";
import { Knock, knockWaitMs, writeLeaseMs } from "./bucket/owner.ts";
import { mustOwn } from "./open-bucket.ts";
import type { TierContext } from "./tier-context.ts";

export type Stamp = Pick<Head, "writer" | "revision">;

export interface Stamps {
  /** The newest stamp of each recent writer. A request of an earlier one can arrive late. */
  readonly known: readonly Stamp[];
  /** Of the last stamp, since 1970. Null after a restore, which has knocked itself. */
  readonly timeMs: number | null;
}

const writersMax = 16;

export function encodeStamps(stamps: Stamps): Uint8Array {
  return Buffer.from(JSON.stringify(stamps));
}

/** Only the wall clock goes on while a machine is suspended. A jump back ends the lease too. */
export function leaseLeftMs(endMs: number, nowMs: number): number {
  return endMs > nowMs && endMs - nowMs <= writeLeaseMs ? endMs - nowMs : 0;
}

export class Ownership {
  readonly #tier: TierContext;
  readonly #knock: Knock;
  readonly #writer: string;
  readonly #turns = new Serial();
  #next: Promise<void> | null = null;
  /** Of the head in the bucket. */
  #foundWriter = "";
  #hasKnocked = false;
  #leaseEndMs = Number.NEGATIVE_INFINITY;

  constructor(tier: TierContext) {
    this.#tier = tier;
    this.#knock = new Knock(tier.bucket, tier.host.clusterId);
    this.#writer = randomHex(tier.bucket.random, 16);
  }

  get #stamps(): Stamps {
    const bytes = this.#tier.engine.shards.first.state.tierStamps();
    return bytes === null ? { known: [], timeMs: null } : (JSON.parse(Buffer.from(bytes).toString()) as Stamps);
  }

  /** Throws NOT_PERMITTED unless the cluster owns the bucket at some moment after the call. */
  check(): Promise<void> {
    return (this.#next ??= this.#turns.run(async () => {
      const { clock, host, nowMs } = this.#tier;
      const startMs = nowMs - (clock.monotonicMs() - host.startedMs);
      this.#next = null;
      // A clone of an idle cluster knows the newest stamp, but has not run when it was made.
      if (!this.#hasKnocked && (this.#stamps.timeMs ?? startMs) < startMs && (await this.#readHead()) !== null) {
        await this.#knock.send();
        if (await this.#knock.isAnswered(knockWaitMs)) throw this.#cloneError("runs already");
      }
      this.#hasKnocked = true;
      const beganMs = this.#tier.machineMs;
      this.#leaseEndMs = Number.NEGATIVE_INFINITY;
      await this.#readHead();
      this.#leaseEndMs = beganMs + writeLeaseMs;
    }));
  }

  /** For how long the nodes may begin writes. */
  async leaseMs(): Promise<number> {
    if (leaseLeftMs(this.#leaseEndMs, this.#tier.machineMs) === 0) await this.check();
    return leaseLeftMs(this.#leaseEndMs, this.#tier.machineMs);
  }

  async #readHead(): Promise<Head | null> {
    const { bucket, host } = this.#tier;
    const [head] = await Promise.all([bucket.readHead(host.clusterId).catch(nullIfDamaged), mustOwn(bucket, host.clusterId)]);
    if (head !== null && !this.#stamps.known.some(({ writer, revision }) => writer === head.writer && revision >= head.revision))
      throw this.#cloneError("has written a state that these drives do not have");
    this.#foundWriter = head?.writer ?? "";
    return head;
  }

  #cloneError(what: string): CfsError {
    return new CfsError("NOT_PERMITTED", `another copy of this cluster uses ${this.#tier.bucket.store.location}, and ${what}`, {
      details: { next: "on a clone run cfs admin tier remove; if these drives are the right ones: cfs admin tier take-back" },
    });
  }

  /** Adds exactly one entry to the log of the first shard. */
  async stamp(revision: number): Promise<Stamp> {
    const stamp = { writer: this.#writer, revision };
    const others = this.#stamps.known.filter(
      ({ writer }, at) => writer !== stamp.writer && (at < writersMax || writer === this.#foundWriter),
    );
    const stamps = encodeStamps({ known: [stamp, ...others], timeMs: this.#tier.nowMs });
    await this.#tier.engine.shards.first.commit(
      { type: "changeTier", changes: [{ kind: "stamps", stamps }] },
      "the state rejected a stamp",
    );
    return stamp;
  }

  /** Returns whether somebody has knocked. */
  async answerKnock(): Promise<boolean> {
    if (!(await this.#knock.isWaiting())) return false;
    await this.check();
    await this.#knock.answer();
    return true;
  }
}

export function nullIfDamaged(reason: unknown): null {
  if (CfsError.from(reason).code === "CORRUPT") return null;
  throw reason;
}
