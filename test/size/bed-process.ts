/** A process of a bed, with its output in a log, and what the kernel says about its cost. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { tail } from "@cfs/testkit";

const outputLengthMax = 1 << 20;
const ticksPerSecond = 100;

export class BedProcess {
  readonly logPath: string;
  /** The beginning of its standard output. */
  output = "";
  /** The bed has sent it a signal, so its end is no failure. */
  isDismissed = false;
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  #code: number | string | null = null;
  #peakBytes = 0;

  constructor([program = "", ...args]: readonly string[], env: NodeJS.ProcessEnv, logPath: string) {
    const log = openSync(logPath, "a");
    this.logPath = logPath;
    this.#child = spawn(program, args, { env, stdio: ["ignore", "pipe", log] });
    closeSync(log);
    this.#child.stdout?.on("data", (chunk: Buffer) => (this.output += this.output.length < outputLengthMax ? chunk.toString() : ""));
    this.#ended = once(this.#child, "close").then(() => (this.#code = this.#child.exitCode ?? this.#child.signalCode));
  }

  /** Null while it runs. */
  get code(): number | string | null {
    return this.#code;
  }

  get failure(): Error {
    const command = this.#child.spawnargs.slice(0, 4).join(" ");
    return new Error(`${command} has ended with ${this.#code}\n${this.output.slice(0, 1_000)}${tail(this.logPath, 12)}`);
  }

  /** Its number is its own until the exit was heard. */
  get #folder(): string | null {
    return this.#child.exitCode === null && this.#child.signalCode === null ? `/proc/${this.#child.pid}` : null;
  }

  get cpuSec(): number {
    if (this.#folder === null) return 0;
    const fields = readFileSync(`${this.#folder}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
    return (Number(fields[11]) + Number(fields[12])) / ticksPerSecond;
  }

  /** Resident memory since `forgetPeak`. After its end, the answer stays as it was. */
  lookAtPeakBytes(): number {
    const kib = this.#folder === null ? undefined : /VmHWM:\s*(\d+)/.exec(readFileSync(`${this.#folder}/status`, "utf8"))?.[1];
    return (this.#peakBytes = Math.max(this.#peakBytes, 1024 * Number(kib ?? 0)));
  }

  forgetPeak(): void {
    this.#peakBytes = 0;
    if (this.#folder !== null) writeFileSync(`${this.#folder}/clear_refs`, "5");
  }

  async end(signal: NodeJS.Signals): Promise<void> {
    this.isDismissed = true;
    this.#child.kill(signal);
    await this.#ended;
  }
}
