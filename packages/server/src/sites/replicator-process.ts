/** One run of the replicator, as its server sees it. A run that hangs is ended. */
import { fork } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { fileURLToPath } from "node:url";
import { CfsError, Channel } from "@cfs/core";
import type { Clock, Message } from "@cfs/core";
import { protocolVersion, replicatorProgram } from "@cfs/sites/protocol";
import type { ReplicatorCalls } from "@cfs/sites/protocol";

const nodeFlags = ["--conditions=cfs-source", "--disable-warning=ExperimentalWarning", "--disable-sigusr1"];
/** With a small heap, each few MiB of buffers would cost a full collection. */
const heapFlags = ["--initial-old-space-size=128", "--max-old-space-size=4096"];
/** The server's environment can have the keys of a bucket. */
const passedVariables = /^(?:PATH|NODE_COMPILE_CACHE|GLIBC_TUNABLES)$/;
const silenceMsMax = 120_000;
const lastWordsMax = 2_000;

export class ReplicatorProcess {
  /** With its last words. */
  readonly ended: Promise<string>;
  readonly #child: ChildProcess;
  readonly #channel: Channel<ReplicatorCalls>;
  #lastWords = "";

  constructor(clock: Clock, answer: (name: string, args: readonly unknown[]) => Promise<unknown>) {
    const child = fork(fileURLToPath(replicatorProgram), [String(protocolVersion)], {
      execArgv: [...nodeFlags, ...heapFlags],
      env: Object.fromEntries(Object.entries(process.env).filter(([name]) => passedVariables.test(name))),
      cwd: "/",
      serialization: "advanced",
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    this.#child = child;
    // A message that cannot be sent is followed by the end of the process.
    this.#channel = new Channel((message) => void (child.connected && child.send(message, () => undefined)), answer);
    const watch = (): (() => void) => clock.after(silenceMsMax, () => this.kill("it has hung for 2 minutes"));
    let cancelWatch = watch();
    child.on("message", (message) => {
      cancelWatch();
      cancelWatch = watch();
      this.#channel.receive(message as Message);
    });
    child.stderr?.setEncoding("utf8").on("data", (text: string) => (this.#lastWords = (this.#lastWords + text).slice(0, lastWordsMax)));
    this.ended = this.#untilEnd().finally(() => cancelWatch());
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get calls(): ReplicatorCalls {
    return this.#channel.calls;
  }

  async #untilEnd(): Promise<string> {
    const how = await new Promise<string>((resolve) => {
      this.#child.on("error", ({ message }) => resolve(message));
      this.#child.once("close", (code, signal) => resolve(signal ?? `exit code ${code}`));
    });
    const words = this.#lastWords.trim() || how;
    const details = { next: "see: cfs admin site status" };
    this.#channel.end(new CfsError("IO", `the replicator has ended: ${words.split("\n")[0]}`, { details }));
    return words;
  }

  kill(why: string): void {
    this.#lastWords ||= why;
    if (this.#child.pid !== undefined) this.#child.kill("SIGKILL");
  }
}
