/**
 * What this mount may add to each account without asking (docs/adr/0045-trees-and-quotas.md).
 *
 * A credit is good for a second, and is renewed in the background while it is used. Invariant: each
 * wish names all that the mount has spent or may still spend and that is not durable, because the
 * coordinator gives the rest to others.
 */
import { CfsError, Periodic, RecentMap, Serial } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import { accountName, noAmount } from "@cfs/namespace";
import type { Account, Amount, CreditWish, QuotaNews } from "@cfs/namespace";
import type { Durability } from "../backlog/durability.ts";
import type { QuotaRemote } from "../ports/quota-remote.ts";

export interface CreditsParts {
  readonly remote: QuotaRemote;
  readonly durability: Pick<Durability, "lastSeq" | "durableSeq" | "epoch">;
  readonly clock: Clock;
  readonly logger: Logger;
}

interface Spent {
  /** The last command that it has paid for. */
  seq: number;
  bytes: number;
  inodes: number;
}

export interface Credit {
  readonly account: Account;
  readonly left: { bytes: number; inodes: number };
  /** Below this it is renewed. */
  low: Amount;
  untilMs: number;
  /** Each wish begins another item, so that older ones can end. */
  spent: Spent[];
  open: Spent | null;
  /** The last wish of a waiting call was not met. */
  isShort: boolean;
  /** The news under which the coordinator has answered. */
  news: QuotaNews | null;
}

const lifeMs = 1_000;
const wishesMax = 1024;
const unlimitedMax = 65_536;

export class Credits {
  readonly #parts: CreditsParts;
  readonly #credits = new Map<string, Credit>();
  /** By account: the news under which it has no quota. */
  readonly #unlimited = new RecentMap<string, QuotaNews | null>(unlimitedMax);
  readonly #questions = new Serial();
  readonly #reports: Periodic;
  #isInBackground = false;
  #epoch = 0;

  constructor(parts: CreditsParts) {
    this.#parts = parts;
    this.#reports = new Periodic(parts, { intervalMs: lifeMs / 2, failure: "giving back credit failed" }, () => {
      const endedMs = parts.clock.monotonicMs();
      this.#inBackground([...this.#credits.values()].filter(({ untilMs }) => untilMs <= endedMs).slice(0, wishesMax), false);
      return this.#credits.size === 0 ? "done" : undefined;
    });
  }

  /** Those of the accounts that have a quota. Null if one of them does not cover the need. */
  covering(accounts: readonly Account[], need: Amount): Credit[] | null {
    const news = this.#parts.remote.quotaNews;
    const found: Credit[] = [];
    for (const account of accounts) {
      const name = accountName(account);
      if (this.#unlimited.get(name) === news) continue;
      const credit = this.#credits.get(name);
      if (credit?.news !== news || credit.left.bytes < need.bytes || credit.left.inodes < need.inodes) return null;
      found.push(credit);
    }
    const nowMs = found.length === 0 ? 0 : this.#parts.clock.monotonicMs();
    if (found.some(({ untilMs }) => untilMs <= nowMs)) return null;
    const isLow = ({ untilMs, left, low }: Credit): boolean =>
      untilMs - nowMs < lifeMs / 2 || left.bytes < low.bytes || left.inodes < low.inodes;
    if (found.some(isLow)) this.#inBackground(found, true);
    return found;
  }

  /** In the step of `covering`, after its commands. */
  spend(credits: readonly Credit[], { bytes, inodes }: Amount): void {
    for (const credit of credits) {
      if (credit.open === null) credit.spent.push((credit.open = { seq: 0, bytes: 0, inodes: 0 }));
      credit.open.seq = this.#parts.durability.lastSeq;
      credit.open.bytes += bytes;
      credit.open.inodes += inodes;
      credit.left.bytes -= bytes;
      credit.left.inodes -= inodes;
    }
  }

  wasShort(accounts: readonly Account[]): boolean {
    return accounts.some((account) => this.#credits.get(accountName(account))?.isShort === true);
  }

  #inBackground(credits: readonly Credit[], wantsMore: boolean): void {
    if (this.#isInBackground || credits.length === 0) return;
    this.#isInBackground = true;
    const accounts = credits.map(({ account }) => account);
    this.#questions
      .run(() => this.#ask(accounts, noAmount, wantsMore))
      .catch((reason: unknown) => this.#parts.logger.debug("a credit was not renewed", { reason: CfsError.from(reason).message }))
      .finally(() => (this.#isInBackground = false));
  }

  /** Resolves with an account that is too full for the need, or null. */
  ask(accounts: readonly Account[], need: Amount): Promise<Account | null> {
    return this.#questions.run(async () => (this.covering(accounts, need) === null ? await this.#ask(accounts, need, true) : null));
  }

  #creditOf(account: Account): Credit {
    const known = this.#credits.get(accountName(account));
    if (known !== undefined) return known;
    const credit = { account, left: { ...noAmount }, low: noAmount, untilMs: 0, spent: [], open: null, isShort: false, news: null };
    this.#credits.set(accountName(account), credit);
    this.#reports.start();
    return credit;
  }

  #wishOf(credit: Credit, need: Amount, wantsMore: boolean): CreditWish {
    const { remote, durability, clock } = this.#parts;
    const isValid = credit.news === remote.quotaNews && clock.monotonicMs() < credit.untilMs;
    if (!isValid) Object.assign(credit.left, noAmount);
    credit.spent = credit.spent.filter(({ seq }) => seq > durability.durableSeq);
    credit.open = null;
    const sum = (measure: keyof Amount): number => credit.spent.reduce((total, spent) => total + spent[measure], 0);
    const pending = { bytes: sum("bytes"), inodes: sum("inodes") };
    return { ...credit.account, need, pending, left: { ...credit.left }, wantsMore: wantsMore || isValid };
  }

  async #ask(accounts: readonly Account[], need: Amount, wantsMore: boolean): Promise<Account | null> {
    const { remote, durability, clock } = this.#parts;
    // A new session numbers its commands anew.
    if (this.#epoch !== durability.epoch) this.#credits.clear();
    this.#epoch = durability.epoch;
    const news = remote.quotaNews;
    const credits = accounts
      .filter((account) => this.#unlimited.get(accountName(account)) !== news || this.#credits.has(accountName(account)))
      .map((account) => this.#creditOf(account));
    const wishes = credits.map((credit) => this.#wishOf(credit, need, wantsMore));
    const answers = await remote.askCredit(wishes);
    if (news !== remote.quotaNews) return null;
    for (const [at, credit] of credits.entries()) {
      const [wish, answer = null] = [wishes[at] as CreditWish, answers[at]];
      if (answer === null) this.#unlimited.set(accountName(wish), news);
      if (answer === null || (!wish.wantsMore && credit.spent.length === 0)) this.#credits.delete(accountName(wish));
      if (answer === null || !wish.wantsMore) continue;
      const { bytes, inodes } = answer.credit;
      credit.left.bytes = Math.max(0, credit.left.bytes - wish.left.bytes + bytes);
      credit.left.inodes = Math.max(0, credit.left.inodes - wish.left.inodes + inodes);
      credit.low = { bytes: (bytes - need.bytes) / 2, inodes: (inodes - need.inodes) / 2 };
      if (need !== noAmount) credit.isShort = bytes < need.bytes || inodes < need.inodes;
      [credit.untilMs, credit.news] = [clock.monotonicMs() + lifeMs, news];
    }
    return credits.find((_, at) => answers[at]?.isFull === true)?.account ?? null;
  }

  /** The coordinator takes back the credit of a session that has ended. */
  close(): Promise<void> {
    return this.#reports.close();
  }
}
