/**
 * The plans that have come with records. A record of the vfs holds only a small handle, so that the
 * plans of one answer can end together: by age, for lack of memory, or with a welcome.
 */
import { Fifo } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { FilePlan, FilePlans } from "@cfs/vfs";
import { decodePlannedFiles } from "../format/plan-format.ts";
import type { PlannedFile, PlanPiece } from "../format/plan-format.ts";

interface Answer {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly untilMs: number;
  readonly costBytes: number;
  /** Empty after its end. */
  files: readonly PlannedFile[];
}

/** Data moves from the log to segments, and nodes come back. A new plan shows that. */
const lifeMs = 300_000;
/** Enough for all records that a mount caches, if their plans have come in pages. */
const costBytesMax = 48 << 20;
/** The objects of a plan take about so many times its bytes. */
const costPerByte = 4;
const costPerFileBytes = 200;

export class KeptPlan implements FilePlan {
  #answer: Answer | null;
  readonly #index: number;

  constructor(answer: Answer, index: number) {
    this.#answer = answer;
    this.#index = index;
  }

  /** Null when it is not usable. Empty if the serving node reads the file. */
  get pieces(): readonly PlanPiece[] | null {
    const answer = this.#answer;
    return answer !== null && answer.clock.monotonicMs() < answer.untilMs ? (answer.files[this.#index]?.pieces ?? null) : null;
  }

  get isUsable(): boolean {
    return this.pieces !== null;
  }

  /** A read by it has failed. */
  discard(): void {
    this.#answer = null;
  }
}

export class KeptPlans {
  readonly #clock: Pick<Clock, "monotonicMs">;
  /** The oldest comes first. */
  readonly #answers: Fifo<Answer> = new Fifo();
  #costBytes = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Puts the plans of the payload into `plans`. The payload is given. */
  take(payload: Uint8Array, plans: FilePlans): void {
    const [files, nowMs] = [decodePlannedFiles(payload), this.#clock.monotonicMs()];
    const costBytes = costPerByte * payload.length + costPerFileBytes * files.length;
    const answer = { clock: this.#clock, untilMs: nowMs + lifeMs, costBytes, files };
    this.#dropWhile(({ untilMs }) => untilMs <= nowMs || this.#costBytes + costBytes > costBytesMax);
    this.#answers.push(answer);
    this.#costBytes += costBytes;
    for (const [index, { ino }] of files.entries()) plans.set(ino, new KeptPlan(answer, index));
  }

  clear(): void {
    this.#dropWhile(() => true);
  }

  #dropWhile(mustGo: (oldest: Answer) => boolean): void {
    for (let oldest = this.#answers.first; oldest !== undefined && mustGo(oldest); oldest = this.#answers.first) {
      this.#answers.shift();
      this.#costBytes -= oldest.costBytes;
      oldest.files = [];
    }
  }
}
