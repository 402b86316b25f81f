/** Sends the notices of a mounted pool. It judges from memory, and wakes no drive. */
import { hostname } from "node:os";
import { collectorAdvice, unwatchedText } from "@cfs/api/disk-texts";
import { counted, Periodic, waitAtMost } from "@cfs/core";
import { Copies, failingCode, type Finding, keyOf, liveTargets, lookMs, Notifier, type Send, type Standing } from "@cfs/notices";
import type { Jobs } from "../jobs/jobs.ts";
import type { Pool } from "../pool.ts";
import { type Judgement, type PoolProblem, poolProblems, spareCountOf, withAdvice } from "../status.ts";
import { PoolBook, sourceOf } from "./pool-book.ts";

/** A judgement goes through all files, so it is kept while nothing hints at a change. */
const agesMsMax = { well: 300_000, troubled: 20_000 };
const keepWaitMs = 2_000;
const bare = { consequences: [], advice: "", command: "", page: "" };

/** The trouble of a disk has not ended while a worse one takes its place. */
const hiddenCodes: Readonly<Record<string, readonly string[]>> = {
  "pool-drive": ["pool-disk", "pool-disk-degrading"],
  "pool-disk": ["pool-disk-degrading"],
};

interface Judged {
  readonly findings: readonly Finding[];
  readonly standing: Standing;
}

function standingOf(judgement: Judgement): Standing {
  const has = (...codes: readonly string[]): boolean => judgement.problems.some(({ code }) => codes.includes(code));
  const drives = spareCountOf(judgement);
  // Parity covers neither an unfinished import, nor damage beside a drive that is out.
  const isUncovered = has("pool-import");
  const isDoubtful = has("pool-uncovered") || (has("pool-damage") && judgement.tolerance < 1) || (isUncovered && has("pool-drive"));
  const files = has("pool-unreadable") || isDoubtful ? "some files may not be readable" : "all files are readable";
  const mayFail = drives === 0 || isUncovered ? { drives: 0, text: "no drive" } : { drives, text: counted(drives, "drive") };
  return { hostOf: () => hostname(), files, mayFail };
}

function findingsOf(problems: readonly PoolProblem[]): Finding[] {
  const all = problems.map(({ isCritical, ...one }): Finding => ({
    ...bare,
    ...one,
    level: isCritical ? "critical" : "warning",
    manual: "docs/operating/pool.md#when-something-fails",
    covers: (hiddenCodes[one.code] ?? []).map((code) => keyOf({ ...one, code })),
  }));
  const [worst, ...rest] = all.filter(({ level }) => level === "critical");
  if (worst === undefined) return all;
  return [{ ...worst, consequences: rest.map(withAdvice), covers: rest.map(keyOf) }, ...all.filter(({ level }) => level === "warning")];
}

export class PoolNotices {
  readonly notifier: Notifier;
  readonly #pool: Pool;
  readonly #jobs: Pick<Jobs, "progress" | "waits">;
  readonly #files: PoolBook;
  readonly #copy: Copies<"notices-sent">;
  readonly #looks: Periodic;
  #judged: (Judged & { readonly hints: string; readonly untilMs: number }) | null = null;

  constructor(pool: Pool, jobs: Pick<Jobs, "progress" | "waits">, send?: Send) {
    const { clock, logger, config } = pool;
    this.#pool = pool;
    this.#jobs = jobs;
    this.#files = new PoolBook(config);
    this.notifier = new Notifier({ clock, logger, source: () => sourceOf(config), keep: () => this.#keep(), ...(send && { send }) });
    this.#copy = new Copies({
      clock,
      book: () => this.notifier.book,
      write: (ending, book) => this.#files.write(ending, book),
      onFailure: (_, { text }) => logger.warn("the record of notices cannot be written", { reason: text }),
    });
    this.#looks = new Periodic(pool, { intervalMs: lookMs, failure: "looking for notices failed" }, () => this.look());
  }

  start(): void {
    this.#looks.start(0);
  }

  /** The status has these as notes, because they do not endanger files. */
  get remarks(): string[] {
    return [...this.#unwatched, ...this.#failures].map(withAdvice);
  }

  get #unwatched(): Finding[] {
    const words = { text: unwatchedText("the pool"), advice: `For the cause, ${collectorAdvice}` };
    const manual = "docs/operating/disks.md#when-the-collector-stops";
    return this.#pool.disks.isUnwatched ? [{ ...bare, code: "disks-unwatched", subject: "", level: "warning", ...words, manual }] : [];
  }

  /** The targets that fail. */
  get #failures(): Finding[] {
    return this.notifier
      .list()
      .filter(({ error }) => error !== "")
      .map(({ name: subject, error }) => {
        return {
          ...bare,
          code: failingCode,
          subject,
          level: "warning",
          text: `notices do not reach ${subject}: ${error}`,
          advice: `When that is corrected: cfs pool notify test ${subject}`,
          manual: "docs/operating/notices.md#when-a-target-fails",
          isPassing: true,
        };
      });
  }

  #keep(): Promise<void> {
    return waitAtMost(this.#pool.clock, keepWaitMs, this.#copy.update(["notices-sent"]));
  }

  async #judge(): Promise<Judged> {
    const { drives, disks, catalog, commits, clock } = this.#pool;
    const states = drives.all.map(({ isOnline, record }) => [isOnline, record.isDamaged]);
    const { progress: job, waits } = this.#jobs;
    const stuck = waits.flatMap(({ name, isStuck }) => (isStuck ? name : []));
    const hints = [states, stuck, disks.summary, catalog.damaged.size > 0, commits.failure === null, commits.isReadOnly].join();
    if (this.#judged?.hints !== hints || clock.monotonicMs() >= this.#judged.untilMs) {
      const judgement = await poolProblems(this.#pool, { commits, job, waits });
      const [findings, standing] = [findingsOf(judgement.problems), standingOf(judgement)];
      this.#judged = { hints, findings, standing, untilMs: clock.monotonicMs() + agesMsMax[findings.length === 0 ? "well" : "troubled"] };
    }
    return this.#judged;
  }

  async look(): Promise<void> {
    const { notifier } = this;
    await this.#files.readInto(notifier);
    if (notifier.book.targets.rows.length > 0) await this.#keep();
    if (liveTargets(notifier.book).length === 0) return;
    const { findings, standing } = await this.#judge();
    const own = [...findings, ...this.#unwatched];
    const isServing = own.every(({ level }) => level !== "critical");
    notifier.look({ standing, findings: [...own, ...this.#failures], endOf: () => "", isWell: own.length === 0, isServing });
  }

  async close(): Promise<void> {
    await this.#looks.close();
    await this.notifier.close();
  }
}
