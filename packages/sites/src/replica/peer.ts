/** The other site, as typed calls. */
import { CfsError, pause } from "@cfs/core";
import { replyShapes, requestShape, valueOf } from "./message-format.ts";
import type { Question, Replies, RoundId } from "./message-format.ts";
import { messageBytesMax } from "./ports.ts";
import type { ReplicaPorts } from "./ports.ts";
import { decode, encode, malformed } from "./shape-format.ts";

export type Ask = <Type extends keyof Replies>(question: Question & { readonly type: Type }) => Promise<Replies[Type]>;

const retryMs = 500;

export class Peer {
  /** Of the last call, if the link has failed it. */
  linkError: CfsError | null = null;
  heardMs: number;
  readonly #ports: Pick<ReplicaPorts, "ask" | "clock">;

  constructor(ports: Pick<ReplicaPorts, "ask" | "clock">) {
    this.#ports = ports;
    this.heardMs = ports.clock.monotonicMs();
  }

  /** Its calls end with the signal. Patient ones wait through outages, so that no work is lost. */
  asker({ era, round }: RoundId, signal: AbortSignal, isPatient: boolean): Ask {
    return async <Type extends keyof Replies>(question: Question) => {
      const reply = await this.#send(encode(requestShape, { era, round, question }), signal, isPatient);
      if (reply.length > messageBytesMax) malformed(`${reply.length} bytes`);
      return valueOf(decode(replyShapes[question.type as Type], reply));
    };
  }

  async #send(request: Uint8Array, signal: AbortSignal, isPatient: boolean): Promise<Uint8Array> {
    const { ask, clock } = this.#ports;
    for (; ; await pause(clock, retryMs)) {
      mustGoOn(signal);
      try {
        const reply = await ask(request);
        [this.linkError, this.heardMs] = [null, clock.monotonicMs()];
        return reply;
      } catch (reason) {
        this.linkError = CfsError.from(reason);
        if (!isPatient) throw this.linkError;
      }
    }
  }
}

export function mustGoOn(signal: AbortSignal): void {
  if (signal.aborted) throw new CfsError("INTERRUPTED", "replication was stopped");
}
