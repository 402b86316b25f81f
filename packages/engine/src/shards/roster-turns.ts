/**
 * Runs the changes of a feature one after the other, each under the roster in which it begins.
 *
 * A turn can wait for a drive or a timer while the roster changes, and while another node
 * coordinates. So it commits through `shards`, and calls `mustLast` before it acts on what it
 * knows.
 */
import { CfsError, Serial } from "@cfs/core";
import type { Shards } from "./shards.ts";

export class RosterTurns {
  readonly #shards: Pick<Shards, "pinned">;
  readonly #onRoster: () => void;
  readonly #serial = new Serial();
  #last: Shards | null = null;
  #isInTurn = false;

  /** `onRoster` runs before the first turn under each roster, when no earlier turn is left. */
  constructor(shards: Pick<Shards, "pinned">, onRoster: () => void = () => undefined) {
    this.#shards = shards;
    this.#onRoster = onRoster;
  }

  /** Those of the turn that runs, or else the present ones. Only a coordinator gets them. */
  get shards(): Shards {
    const shards = (this.#isInTurn ? this.#last : null) ?? this.#shards.pinned;
    if (shards.team.isCoordinator) return shards;
    // The turn has waited behind another one until the first shard had left.
    throw new CfsError("AGAIN", "this server does not coordinate any more", { details: { next: "try again" } });
  }

  mustLast(): void {
    this.shards.team.mustLast();
  }

  run<Result>(work: () => Result | Promise<Result>): Promise<Result> {
    return this.#serial.run(async () => {
      if (this.#last !== this.#shards.pinned) this.#onRoster();
      this.#last = this.#shards.pinned;
      this.#isInTurn = true;
      try {
        return await work();
      } finally {
        this.#isInTurn = false;
      }
    });
  }
}
