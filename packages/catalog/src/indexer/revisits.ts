/**
 * Chooses the files to read again, because packing, compression, uploads and eviction make no
 * events. The shards log their moves, and only a gap there leads to a pass over all files.
 *
 * Invariant: progress counts only when the rows of its files are committed.
 */
import type { Clock, InodeNumber } from "@cfs/core";
import type { Source } from "../protocol.ts";
import type { Tables } from "./tables.ts";

export interface RevisitProgress {
  /** Of the moves that the index shows. */
  readonly counts: readonly number[];
  /** The last file of the present pass; null between two passes. */
  readonly after: number | null;
  /** There has been a gap since the last pass began. */
  readonly needsPass: boolean;
}

const noRevisits: RevisitProgress = { counts: [], after: null, needsPass: false };

const filesPerStep = 4_096;
const restMs = { step: 2_000, unpacked: 10_000, moves: 10_000, all: 900_000 } as const;

export class Revisits {
  readonly #tables: Tables;
  readonly #source: Pick<Source, "moves">;
  readonly #clock: Clock;
  readonly #dueMs: Record<"unpacked" | "moves" | "all", number>;
  #unpackedAfter = 0;
  #progress: RevisitProgress | null = null;

  constructor(tables: Tables, source: Pick<Source, "moves">, clock: Clock) {
    this.#tables = tables;
    this.#source = source;
    this.#clock = clock;
    this.#dueMs = { unpacked: 0, moves: 0, all: clock.monotonicMs() + restMs.all };
  }

  /** Adds files to `inos`. The result is for `commit`. */
  async choose(inos: Set<InodeNumber>): Promise<RevisitProgress> {
    const nowMs = this.#clock.monotonicMs();
    let { counts, after, needsPass } = (this.#progress ??= (await this.#tables.progress<RevisitProgress>("revisits")) ?? noRevisits);
    const step = async (which: "unpacked" | "all", last: number): Promise<number | null> => {
      const found = await this.#tables.withData(which, last, filesPerStep);
      for (const ino of found) inos.add(ino);
      this.#dueMs[which] = nowMs + restMs[found.length < filesPerStep ? which : "step"];
      return found[filesPerStep - 1] ?? null;
    };
    if (nowMs >= this.#dueMs.unpacked) this.#unpackedAfter = (await step("unpacked", this.#unpackedAfter)) ?? 0;
    if (nowMs >= this.#dueMs.moves) {
      const moves = await this.#source.moves(counts);
      for (const ino of moves.inos) inos.add(ino);
      [counts, needsPass] = [moves.counts, needsPass || moves.isGap];
      this.#dueMs.moves = moves.hasMore ? nowMs : nowMs + restMs.moves;
    }
    if (nowMs >= this.#dueMs.all && (needsPass || after !== null)) {
      needsPass &&= after !== null;
      after = await step("all", after ?? 0);
    }
    return { counts, after, needsPass };
  }

  async commit(progress: RevisitProgress): Promise<void> {
    if (JSON.stringify(progress) !== JSON.stringify(this.#progress)) await this.#tables.setProgress("revisits", progress);
    this.#progress = progress;
  }

  /** A build has begun, and has dropped the stored progress. */
  async begin(): Promise<void> {
    this.#progress = null;
    await this.commit({ ...noRevisits, counts: (await this.#source.moves([])).counts });
  }
}
