/**
 * Answers the wishes of mounts for credit. All that wait share one reading of the usage.
 *
 * Invariant: one batch is answered after the other. So a hold falls only after a reading that has
 * what the mount has stored.
 */
import type { ClientId } from "@cfs/core";
import type { Account, CreditAnswer, CreditWish } from "@cfs/namespace";
import type { Now, QuotaLedger } from "./quota-ledger.ts";

export interface QuotaCreditsParts {
  readonly ledgerOf: (account: Account) => QuotaLedger | undefined;
  /** Reads their usage, and runs `work` before anybody else changes it. */
  readonly withUsage: (ledgers: readonly QuotaLedger[], work: () => void) => Promise<void>;
  readonly hasSession: (clientId: ClientId) => boolean;
  readonly now: () => Now;
}

interface Asked extends PromiseWithResolvers<(CreditAnswer | null)[]> {
  readonly clientId: ClientId;
  readonly wishes: readonly CreditWish[];
}

export class QuotaCredits {
  readonly #parts: QuotaCreditsParts;
  /** A mount has one question at a time. */
  readonly #waiting: Asked[] = [];
  #working: Promise<void> | null = null;

  constructor(parts: QuotaCreditsParts) {
    this.#parts = parts;
  }

  /** Null for an account without a quota. */
  ask(clientId: ClientId, wishes: readonly CreditWish[]): Promise<(CreditAnswer | null)[]> {
    const asked = { clientId, wishes, ...Promise.withResolvers<(CreditAnswer | null)[]>() };
    this.#waiting.push(asked);
    if (this.#working === null) this.#working = this.#work();
    return asked.promise;
  }

  async #work(): Promise<void> {
    do {
      const batch = this.#waiting.splice(0);
      await this.#answer(batch).catch((reason: unknown) => batch.forEach(({ reject }) => reject(reason)));
    } while (this.#waiting.length > 0);
    this.#working = null;
  }

  async #answer(batch: readonly Asked[]): Promise<void> {
    const { ledgerOf, withUsage, hasSession, now } = this.#parts;
    const ledgers = batch.map(({ wishes }) => wishes.map(ledgerOf));
    const all = [...new Set(ledgers.flat().flatMap((ledger) => ledger ?? []))];
    for (const ledger of all) ledger.dropHolds(now().monotonicMs, hasSession);
    await withUsage(all, () => {
      for (const [at, { clientId, wishes, resolve }] of batch.entries())
        resolve(wishes.map((wish, line) => ledgers[at]?.[line]?.answer(clientId, wish, now()) ?? null));
    });
  }
}
