/**
 * Answers statfs(2) from the last answer of the servers. That one asks all of them, and some
 * programs call statfs for each directory.
 *
 * Invariant: the figures were asked for less than a second ago, and behind every change of this
 * mount. No write relies on them: space-gate.ts asks the servers itself.
 */
import type { Clock } from "@cfs/core";
import type { Durability } from "../backlog/durability.ts";
import type { Remote } from "../ports/remote.ts";
import type { FileSystemStatistics } from "../ports/vfs.ts";

export interface RecentStatisticsParts {
  readonly remote: Pick<Remote, "statistics">;
  readonly durability: Pick<Durability, "epoch" | "changeSeq">;
  readonly clock: Clock;
}

interface Asked {
  readonly atMs: number;
  readonly epoch: number;
  readonly changeSeq: number;
  readonly answer: Promise<FileSystemStatistics>;
}

const ageMaxMs = 1_000;

export class RecentStatistics {
  readonly #parts: RecentStatisticsParts;
  #last: Asked | null = null;

  constructor(parts: RecentStatisticsParts) {
    this.#parts = parts;
  }

  get(): Promise<FileSystemStatistics> {
    const { remote, durability, clock } = this.#parts;
    const [atMs, last, { epoch, changeSeq }] = [clock.monotonicMs(), this.#last, durability];
    if (last !== null && atMs - last.atMs < ageMaxMs && last.epoch === epoch && last.changeSeq === changeSeq) return last.answer;
    const answer = remote.statistics();
    this.#last = { atMs, epoch, changeSeq, answer };
    // The caller gets the error, and the next one asks again.
    answer.catch(() => (this.#last = null));
    return answer;
  }
}
