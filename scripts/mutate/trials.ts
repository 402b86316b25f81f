/**
 * Tries mutants in one warm child process, which is replaced when a mutant ends it or hangs it.
 *
 * Invariant: a failure counts only if its test has passed twice without a mutant.
 */
import { fork } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import type { Setup, Trial, Verdict } from "./test-process.ts";

/** "hung": no answer came. "unhit": it changes no value in any test. "open": the time ran out. */
export type Fate = "killed" | "hung" | "survived" | "unhit" | "open";

interface KnownTest extends Verdict {
  readonly test: number;
  readonly name: string;
  isRepeatable: boolean;
  /** Of late. Neighbours in the source mostly fall to the same test. */
  luck: number;
}

const soundLimitMs = 300_000;
const execArgv = ["--conditions=cfs-source", "--disable-warning=ExperimentalWarning", "--max-old-space-size=2000"];

export class Trials implements Disposable {
  readonly #setup: Setup;
  readonly #tests: KnownTest[] = [];
  #child: ChildProcess | null = null;
  #errorText = "";

  constructor(setup: Setup) {
    this.#setup = setup;
  }

  /** Null if the child has ended, by itself or at the limit. */
  async #ask<Answer>(message: Setup | Trial, limitMs: number): Promise<Answer | null> {
    const child = this.#child as ChildProcess;
    const { promise, resolve } = Promise.withResolvers<unknown>();
    const end = (): void => resolve(null);
    const timer = setTimeout(end, limitMs);
    child.on("message", resolve).on("close", end);
    child.send(message, (error) => error !== null && end());
    const answer = await promise;
    clearTimeout(timer);
    child.off("message", resolve).off("close", end);
    if (answer === null) this[Symbol.dispose]();
    return answer as Answer | null;
  }

  async #start(): Promise<string[]> {
    this.#child = fork(new URL("./test-process.ts", import.meta.url), { execArgv, stdio: ["ignore", "ignore", "pipe", "ipc"] });
    this.#child.stderr?.on("data", (bytes) => (this.#errorText = `${this.#errorText}${bytes}`.slice(-4_000)));
    const names = await this.#ask<string[]>(this.#setup, soundLimitMs);
    if (names === null) throw new Error(`the tests do not load: ${this.#errorText}`);
    return names;
  }

  /** Finds out which test hits which mutant, and how long it takes. */
  async survey(): Promise<void> {
    for (const [test, name] of (await this.#start()).entries()) {
      this.#tests.push({ ...(await this.#mustPass(test, name)), test, name, luck: 1, isRepeatable: false });
    }
  }

  async #mustPass(test: number, name: string): Promise<Verdict> {
    const verdict = await this.#ask<Verdict>({ test, mutant: null }, soundLimitMs);
    if (verdict?.failure === null) return verdict;
    throw new Error(`"${name}" fails without a mutant, so fix it first: ${verdict?.failure ?? this.#errorText}`);
  }

  /** No further test starts after `budgetMs`. */
  async fateOf(mutant: number, budgetMs: number): Promise<Fate> {
    const hitting = this.#tests.filter(({ hits }) => hits.includes(mutant));
    if (hitting.length === 0) return "unhit";
    if (this.#child === null) await this.#start();
    const endMs = performance.now() + budgetMs;
    for (const known of hitting.sort((one, other) => one.tookMs / one.luck - other.tookMs / other.luck)) {
      if (performance.now() > endMs) return "open";
      const verdict = await this.#ask<Verdict>({ test: known.test, mutant }, 3_000 + 5 * known.tookMs);
      if (verdict === null) return "hung";
      const isKilled = verdict.failure !== null && verdict.hits.includes(mutant);
      known.luck = 0.8 * known.luck + (isKilled ? 1 : 0.05);
      if (!isKilled) continue;
      if (!known.isRepeatable) await this.#mustPass(known.test, known.name);
      known.isRepeatable = true;
      return "killed";
    }
    return "survived";
  }

  [Symbol.dispose](): void {
    this.#child?.kill("SIGKILL");
    this.#child = null;
  }
}
