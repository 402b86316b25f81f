/**
 * Runs smbd or winbindd, and starts it again when it ends.
 *
 * Invariant: neither outlives this process, because it ends when its standard input closes.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as delay } from "node:timers/promises";
import { BackOff, CfsError } from "@cfs/core";
import type { Address, Logger } from "@cfs/core";
import { programPath } from "./samba.ts";
import type { Samba } from "./samba.ts";

const startTimeoutMs = 120_000;
const killAfterMs = 10_000;
const pauseMsMax = 30_000;
const losses = { smbd: "its clients have lost their open files", winbindd: "no user of the domain can log in" } as const;
/** winbindd misses a cache that domain/name-service.ts keeps from it. */
const noise = /^Copyright |netsamlogon_c/;

/** A negative number names a group. It is no error if the process has ended. */
export function signalProcess(pid: number | null, signal: NodeJS.Signals): void {
  try {
    if (pid !== null) process.kill(pid, signal);
  } catch (reason) {
    if ((reason as NodeJS.ErrnoException).code !== "ESRCH") throw reason;
  }
}

function isListening(address: Address): Promise<boolean> {
  const socket = connect(address);
  return once(socket, "connect")
    .then(
      () => true,
      () => false,
    )
    .finally(() => socket.destroy());
}

export class Daemon {
  restartCount = 0;
  isRunning = false;
  readonly #name: keyof typeof losses;
  readonly #samba: Samba;
  readonly #logger: Logger;
  readonly #before: () => readonly string[];
  readonly #stop = new AbortController();
  readonly #running: Promise<void>;
  #lastLine = "";

  /** `before` gives the words in front of the program, at each start. */
  constructor(name: keyof typeof losses, samba: Samba, logger: Logger, before: () => readonly string[] = () => []) {
    this.#before = before;
    this.#name = name;
    this.#samba = samba;
    this.#logger = logger;
    this.#running = this.#keepRunning(programPath(name));
  }

  async whenListening(address: Address, signal: AbortSignal): Promise<void> {
    for (const beginMs = performance.now(); !(await isListening(address)); await delay(50, undefined, { signal })) {
      if (this.restartCount === 0 && performance.now() - beginMs < startTimeoutMs) continue;
      throw new CfsError("IO", `${this.#name} has not started: ${this.#lastLine}`, {
        details: { next: "see more with --log-level debug" },
      });
    }
  }

  async #keepRunning(program: string): Promise<void> {
    const { signal } = this.#stop;
    const pauses = new BackOff(250, pauseMsMax);
    do {
      const beginMs = performance.now();
      const reason = await this.#run(program).catch((cause: unknown) => CfsError.from(cause).text);
      if (signal.aborted) return;
      this.restartCount++;
      this.#logger.error(`${this.#name} has ended, and ${losses[this.#name]}; starting it again`, { reason });
      if (performance.now() - beginMs > pauseMsMax) pauses.reset();
    } while (await delay(pauses.next(), true, { signal }).catch(() => false));
  }

  /** Returns why it has ended, when the processes of its clients have ended too. */
  async #run(program: string): Promise<string> {
    // Without --daemon it would take its standard input for a client.
    const args = [...this.#samba.arguments, "--daemon", "--foreground", "--no-process-group", "--debug-stdout"];
    const [file = program, ...words] = [...this.#before(), program, ...args];
    const child = spawn(file, words, { cwd: "/", detached: true });
    await once(child, "spawn");
    const group = child.pid === undefined ? null : -child.pid;
    const closed = once(child, "close");
    for (const input of [child.stdout, child.stderr]) createInterface({ input }).on("line", (line) => this.#log(line.trim()));
    this.isRunning = true;
    await once(child, "exit", { signal: this.#stop.signal }).catch(() => undefined);
    this.isRunning = false;
    signalProcess(group, "SIGTERM");
    // smbd starts this daemon when a client lists the shares, and it leaves the group.
    signalProcess(this.#samba.pidOf("samba-dcerpcd"), "SIGTERM");
    using _kill = setTimeout(() => {
      signalProcess(group, "SIGKILL");
      for (const stream of child.stdio) stream?.destroy();
    }, killAfterMs);
    await closed;
    return child.signalCode ?? `exit code ${child.exitCode}`;
  }

  #log(text: string): void {
    if (text === "" || noise.test(text)) return;
    this.#lastLine = text;
    this.#logger.info(`${this.#name} says`, { text });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort();
    await this.#running;
  }
}
