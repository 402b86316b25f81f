/**
 * The automatic scrub of a mounted pool. It verifies all stripes once in a period, in slices of at
 * most a few seconds. So a repair or a command never waits for it.
 *
 * Invariants: the recorded progress passes a stripe only after its repairs, and only while all
 * drives are there. While nothing is due, it reads and writes nothing.
 */
import { inParallel, scrubDueMs, scrubRate, TokenBucket, wallMs } from "@cfs/core";
import type { Body } from "../catalog/body.ts";
import type { ScrubRecord } from "../catalog/catalog.ts";
import type { Pool } from "../pool.ts";
import { scrubAgeOf, scrubRecordOf } from "../scrub-age.ts";
import { statusOf } from "./check-names.ts";
import type { Job } from "./job.ts";
import { endPass, isUntouched, Scrub } from "./scrub.ts";

const sliceMsMax = 4_000;
/**
 * While programs use the pool, a slice ends after this time. The next one comes within a second.
 */
const busySliceMsMax = 100;
const stripesInParallel = 2;
const saveMs = 60_000;

interface Pass {
  readonly beganMs: number;
  /** The next one to verify. */
  stripe: number;
  /** The files that counted as damaged at its begin, and in which it has left no damage so far. */
  readonly suspects: Set<Body>;
}

export class PacedScrub {
  readonly #pool: Pool;
  #pass: Pass | null = null;
  /** What this has read or written last. Another record means that a manual scrub has ended. */
  #record: ScrubRecord | undefined;
  /** What the rate allows now. A large stripe makes it negative. */
  readonly #credit = new TokenBucket(sliceMsMax);
  #savedMs = 0;
  #seenRequests = 0;

  constructor(pool: Pool) {
    this.#pool = pool;
  }

  /** Most stripes are shorter. That only makes the scrub slower than its rate. */
  get #stripeBytes(): number {
    return this.#pool.config.blockBytes * this.#pool.drives.all.length;
  }

  get #totalBytes(): number {
    return this.#pool.catalog.stripes.records.count * this.#stripeBytes;
  }

  get #bytesPerSecond(): number {
    return scrubRate(this.#totalBytes, this.#pool.config.scrubPeriodMs);
  }

  /** To be called every second. It may change the header of the catalog. */
  isDue(): boolean {
    const { catalog, config, commits, drives, clock } = this.#pool;
    const record = scrubRecordOf(this.#pool);
    catalog.header.scrub = record;
    if (record !== this.#record) this.#pass = record.pass === undefined ? null : { ...record.pass, suspects: new Set() };
    this.#record = record;
    if (config.scrubPeriodMs === 0 || commits.isReadOnly || drives.offlineCount > 0) return false;
    const work = [{ checkedMs: record.checkedMs, bytes: this.#totalBytes }];
    return this.#pass !== null || wallMs(clock) >= scrubDueMs(work, config.scrubPeriodMs, this.#bytesPerSecond);
  }

  /** After `isDue`. */
  async slice(job: Job): Promise<void> {
    const { catalog, drives, clock } = this.#pool;
    const pass = (this.#pass ??= { beganMs: wallMs(clock), stripe: 0, suspects: new Set(catalog.damaged) });
    const work = new Scrub(this.#pool, job, "unasked");
    let next = pass.stripe;
    try {
      await inParallel(this.#allowed(next), stripesInParallel, (index) => {
        next = index + 1;
        return work.checkStripe(index);
      });
    } finally {
      // Also after an interruption, because a repair counts only when it is synced.
      if (work.hasFindings) for (const body of await work.finish([])) pass.suspects.delete(body);
    }
    if (drives.offlineCount > 0) return;
    pass.stripe = next;
    if (catalog.stripes.records.indexes(next).next().done === true) return this.#end(pass, job);
    if (clock.monotonicMs() - this.#savedMs >= Math.min(saveMs, this.#pool.config.scrubPeriodMs / 64)) this.save();
  }

  /** The stripes from `begin` on, for as long as the rate and the programs allow. */
  *#allowed(begin: number): Generator<number, undefined> {
    const { catalog, commits, config, clock } = this.#pool;
    const beganMs = clock.monotonicMs();
    const isLate = scrubAgeOf(this.#pool).ageMs > config.scrubPeriodMs;
    const seenRequests = this.#seenRequests;
    const mustYield = (): boolean => !isLate && commits.requestCount !== seenRequests;
    this.#credit.changeRate(this.#bytesPerSecond / (mustYield() ? 2 : 1), beganMs);
    this.#seenRequests = commits.requestCount;
    for (const index of catalog.stripes.records.indexes(begin)) {
      if (this.#credit.balance(beganMs) <= 0 || clock.monotonicMs() - beganMs > (mustYield() ? busySliceMsMax : sliceMsMax)) return;
      this.#credit.spend(this.#stripeBytes, beganMs);
      yield index;
    }
  }

  async #end({ beganMs, suspects }: Pass, job: Job): Promise<void> {
    const { catalog, drives, logger } = this.#pool;
    for (const body of suspects) {
      const status = body.ino !== 0 && drives.have(body) ? await statusOf(drives.of(body), body.path) : null;
      if (status !== null && body.ino !== 0 && isUntouched(this.#pool, body, status)) catalog.setDamaged(body, false);
    }
    await endPass(this.#pool, job, beganMs);
    logger.info("the automatic scrub has read all stripes", { damagedFiles: catalog.damaged.size });
  }

  /** The next commit stores the progress. */
  save(): void {
    const { catalog, clock } = this.#pool;
    if (this.#pass === null || this.#record === undefined || catalog.header.scrub !== this.#record) return;
    const { beganMs, stripe } = this.#pass;
    this.#record = { ...this.#record, pass: { beganMs, stripe } };
    catalog.header.scrub = this.#record;
    this.#savedMs = clock.monotonicMs();
  }
}
