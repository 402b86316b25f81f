/**
 * The program of one mount in one scene, and its part of the history.
 *
 * The victim of a scene may be killed or cut off. Its changes count as answered only at its next
 * sync. Until then they may take effect late or never, and what it sees proves nothing.
 */
import type { History } from "../../linearizability/index.ts";
import type { SimRandom } from "../engine/sim-random.ts";
import type { Simulation } from "../engine/simulation.ts";
import { CallError } from "../together/fuse-link.ts";
import type { SimKernel } from "../together/sim-kernel.ts";
import { done, isQuery } from "./cell-model.ts";
import type { Input, Output } from "./cell-model.ts";

export interface WriterParts {
  readonly sim: Simulation;
  readonly kernel: SimKernel;
  readonly history: History<Input, Output>;
  readonly random: SimRandom;
}

/** Each open change doubles the work of the checker. */
const unsureCountMax = 5;

/** Returns the code of an error that the caller expects. */
export async function orCode<Result>(codes: readonly string[], work: Promise<Result>): Promise<Result | string> {
  try {
    return await work;
  } catch (reason) {
    if (reason instanceof CallError && codes.includes(reason.code)) return reason.code;
    throw reason;
  }
}

export class Writer {
  readonly kernel: SimKernel;
  readonly random: SimRandom;
  readonly rank: number;
  readonly isVictim: boolean;
  readonly #parts: WriterParts;
  readonly #unsure: (() => void)[] = [];

  constructor(parts: WriterParts, rank: number, isVictim: boolean) {
    this.#parts = parts;
    this.kernel = parts.kernel;
    this.random = parts.random;
    this.rank = rank;
    this.isVictim = isVictim;
  }

  get mustSync(): boolean {
    return this.#unsure.length >= unsureCountMax;
  }

  note(what: string): void {
    this.#parts.sim.note(this.kernel.mounted.node.process.id, what);
  }

  /** Runs `then` when the changes so far must show on all mounts. */
  whenSure(then: () => void): void {
    if (this.isVictim) this.#unsure.push(then);
    else then();
  }

  /** Notes a call. The result notes its output; null: it has had no effect, and says nothing. */
  begin(input: Input): (output: Output | null) => void {
    const { history } = this.#parts;
    if (this.isVictim && isQuery(input)) return () => undefined;
    const operation = history.call(this.kernel.mounted.node.process.id, input);
    return (output) => {
      this.note(`call ${operation.calledAt}: ${Object.values(input).join(" ")} = ${output}`);
      if (output === null || (this.isVictim && output !== done)) return history.forget(operation);
      this.whenSure(() => {
        history.answer(operation, output);
        // A late change may find that another mount has done the same.
        if (this.isVictim) operation.output = null;
      });
    };
  }

  /** Work without a result counts as "done". */
  async record(input: Input, work: () => Promise<Output | null | void>): Promise<Output | null> {
    const end = this.begin(input);
    const result = await work();
    const output = result === undefined ? done : result;
    end(output);
    return output;
  }

  /** After a conflict, the open changes stay open. */
  async sync(mayConflict: boolean): Promise<void> {
    const unsure = this.#unsure.splice(0);
    const code = await orCode(this.isVictim && mayConflict ? ["IO"] : [], this.kernel.syncAll());
    this.note(`sync = ${code ?? done}`);
    if (code === undefined) for (const then of unsure) then();
  }
}
