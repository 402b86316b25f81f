/**
 * Asks one mount whether a program has a file open to write. A server knows only that a file is
 * open, and write-back must not let a reader hold up an upload.
 */
import { waitAtMost } from "@cfs/core";
import type { Clock, InodeNumber } from "@cfs/core";
import type { ServerMessage } from "../format/server-format.ts";
import { writerQuestion } from "../format/writer-format.ts";

/** Since when, by the clock of the mount. Null: no program has. "unknown": no answer has come. */
export type WritingSince = number | null | "unknown";

const answerMs = 2_000;

export class WriterQuestions {
  readonly #send: (message: ServerMessage) => void;
  readonly #open = new Map<number, (sinceMs: number | null) => void>();
  #lastId = 0;

  constructor(send: (message: ServerMessage) => void) {
    this.#send = send;
  }

  async ask(clock: Clock, ino: InodeNumber): Promise<WritingSince> {
    const id = ++this.#lastId;
    let answer: WritingSince = "unknown";
    const answered = new Promise<number | null>((resolve) => this.#open.set(id, resolve)).then((sinceMs) => (answer = sinceMs));
    this.#send(writerQuestion(id, ino));
    await waitAtMost(clock, answerMs, answered);
    this.#open.delete(id);
    return answer;
  }

  answered(id: number, sinceMs: number | null): void {
    this.#open.get(id)?.(sinceMs);
  }
}
