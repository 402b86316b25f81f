/**
 * Starts the thread of a disk, and passes calls to it. Any system call can wait forever for a disk.
 * Then only this thread waits, and the shares on other storage go on.
 */
import { Worker } from "node:worker_threads";
import type { Logger } from "@cfs/core";
import type { Answer, LogLine, Question } from "./disk-worker.ts";

const workerUrl = new URL("./disk-worker.ts", import.meta.url);

export class DiskThread {
  // Native code opens most descriptors, so Node must not keep a list of them.
  readonly #worker = new Worker(workerUrl, { trackUnmanagedFds: false });
  /** The connections limit how many calls run. */
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #callCount = 0;

  constructor({ logger, onFailure }: { readonly logger: Logger; readonly onFailure: (reason: unknown) => void }) {
    this.#worker.on("error", onFailure).on("message", (message: Answer | LogLine) => {
      if (!("number" in message)) return logger[message[0]](message[1], message[2]);
      this.#waiting.get(message.number)?.(message);
      this.#waiting.delete(message.number);
    });
  }

  ask(...question: Question): Promise<Answer> {
    this.#worker.postMessage([++this.#callCount, question], question[4]);
    return new Promise((resolve) => this.#waiting.set(this.#callCount, resolve));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker.terminate();
  }
}
