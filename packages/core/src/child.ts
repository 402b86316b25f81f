/**
 * A program of cfs that works for a server in a process of its own, such as the indexer. `Child`
 * starts, watches and ends one run of it. The functions below it are for the program.
 *
 * Invariant: a child ends with its parent, also when that is killed. SIGKILL is its usual end, so
 * its files must always be whole.
 */
import { fork } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { writeSync } from "node:fs";
import { Channel } from "./channel.ts";
import type { Answer, Message } from "./channel.ts";
import type { CfsError } from "./errors.ts";
import type { Clock } from "./ports.ts";
import { usableCoreCount } from "./usable-resources.ts";

export interface ChildProgram {
  readonly url: URL;
  readonly argument: string;
  readonly heapFlags: readonly string[];
  /** It inherits only these and `commonVariables`, because others can hold the keys of a bucket. */
  readonly passedVariables: RegExp;
  readonly env?: Readonly<Record<string, string>>;
  /** The error of all calls that a run has not answered. */
  readonly errorOf: (end: ChildEnd) => CfsError;
}

export interface ChildEnd {
  /** The begin of its stderr. */
  readonly lastWords: string;
  /** Its last words; without any, the reason for the kill, the signal or the exit code. */
  readonly why: string;
  /** It was killed because it had sent nothing for `silenceMsMax`. */
  readonly hasHung: boolean;
}

const nodeFlags = ["--conditions=cfs-source", "--disable-warning=ExperimentalWarning", "--disable-sigusr1"];
const commonVariables = ["PATH", "NODE_COMPILE_CACHE", "CFS_SERVER_USER"];
/** The default of Node. */
const v8ThreadsMax = 4;
const silenceMsMax = 120_000;
const watchEveryMs = 2_000;
const hung = "it has hung for 2 minutes";
const lastWordsMax = 2_000;

export class Child<Calls extends object> {
  readonly ended: Promise<ChildEnd>;
  readonly #process: ChildProcess;
  readonly #channel: Channel<Calls>;
  #whyKilled: string | null = null;

  constructor({ clock, answer }: { readonly clock: Clock; readonly answer: Answer }, program: ChildProgram) {
    const passed = Object.entries(process.env).filter(([name]) => commonVariables.includes(name) || program.passedVariables.test(name));
    const child = fork(program.url, [program.argument], {
      execArgv: [...nodeFlags, `--v8-pool-size=${Math.min(v8ThreadsMax, usableCoreCount())}`, ...program.heapFlags],
      env: { ...Object.fromEntries(passed), ...program.env },
      cwd: "/",
      serialization: "advanced",
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    this.#process = child;
    // A message that cannot be sent is followed by the end of the process.
    this.#channel = new Channel((message) => void (child.connected && child.send(message, () => undefined)), answer);
    let heardMs = clock.monotonicMs();
    const watch = (): void => {
      if (clock.monotonicMs() - heardMs >= silenceMsMax) this.kill(hung);
      else cancelWatch = clock.after(watchEveryMs, watch);
    };
    let cancelWatch = clock.after(watchEveryMs, watch);
    child.on("message", (message) => {
      heardMs = clock.monotonicMs();
      this.#channel.receive(message as Message);
    });
    this.ended = this.#untilEnd(program).finally(() => cancelWatch());
  }

  /** 0 if it could not start. */
  get pid(): number {
    return this.#process.pid ?? 0;
  }

  get calls(): Calls {
    return this.#channel.calls;
  }

  /** It works on a call. */
  get isBusy(): boolean {
    return this.#channel.isWaiting;
  }

  async #untilEnd({ errorOf }: ChildProgram): Promise<ChildEnd> {
    let lastWords = "";
    this.#process.stderr?.setEncoding("utf8").on("data", (text: string) => (lastWords = (lastWords + text).slice(0, lastWordsMax)));
    const how = await new Promise<string>((resolve) => {
      this.#process.on("error", ({ message }) => resolve(message));
      this.#process.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`));
    });
    const end = { lastWords, why: lastWords.trim() || (this.#whyKilled ?? how), hasHung: this.#whyKilled === hung };
    this.#channel.end(errorOf(end));
    return end;
  }

  kill(why: string): void {
    this.#whyKilled ??= why;
    if (this.pid !== 0) this.#process.kill("SIGKILL");
  }
}

/** An exit would wait for native threads, such as those of DuckDB. */
export function endAtOnce(): void {
  process.kill(process.pid, "SIGKILL");
}

export function endWith(lastWords: string): void {
  writeSync(2, `${lastWords}\n`);
  endAtOnce();
}

/** The last words of a program that is newer than its parent. Its files are sound. */
export const upgradedWords: string = "cfs was upgraded; restart this server";

/** The first step of a program. After an upgrade, its files can be newer than its parent. */
export function beginChild(title: string, hasProtocolOfParent: boolean): void {
  process.title = title;
  process.once("disconnect", endAtOnce);
  if (!process.connected) endAtOnce();
  if (!hasProtocolOfParent) endWith(upgradedWords);
}

/** Calls of the parent wait until the program does this. */
export function callsOfParent<Calls extends object>(answer: Answer): Calls {
  const send = (message: Message): void => void process.send?.(message, undefined, undefined, (error) => error !== null && endAtOnce());
  const channel = new Channel<Calls>(send, answer);
  process.on("message", (message) => channel.receive(message as Message));
  return channel.calls;
}
