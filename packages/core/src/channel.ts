/**
 * Calls in both directions between a server and a child process, over the messages of that process.
 */
import { CfsError } from "./errors.ts";
import type { ErrorCode, ErrorDetails } from "./errors.ts";

export type Message =
  | { readonly id: number; readonly name: string; readonly args: readonly unknown[] }
  | { readonly id: number; readonly result: unknown }
  | { readonly id: number; readonly code: ErrorCode; readonly text: string; readonly details: ErrorDetails };

/** Carries out a call by its name. */
export type Answer = (name: string, args: readonly unknown[]) => Promise<unknown>;
type Call = (...args: readonly unknown[]) => Promise<unknown>;

/** An object whose methods all go to one function. */
function callsTo<Calls extends object>(call: Answer): Calls {
  const methodOf = (name: string): Call => {
    return (...args) => call(name, args);
  };
  return new Proxy({} as Calls, { get: (_, name) => methodOf(String(name)) });
}

export class Channel<Theirs extends object> {
  readonly calls: Theirs = callsTo((name, args) => this.#call(name, args));
  readonly #send: (message: Message) => void;
  readonly #own: Answer;
  readonly #waiting = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;
  #ended: CfsError | null = null;

  constructor(send: (message: Message) => void, own: Answer) {
    this.#send = send;
    this.#own = own;
  }

  get isWaiting(): boolean {
    return this.#waiting.size > 0;
  }

  #call(name: string, args: readonly unknown[]): Promise<unknown> {
    if (this.#ended !== null) return Promise.reject(this.#ended);
    const [id, answer] = [++this.#lastId, Promise.withResolvers()];
    this.#waiting.set(id, answer);
    this.#send({ id, name, args });
    return answer.promise;
  }

  receive(message: Message): void {
    const { id } = message;
    if ("name" in message) {
      const refuse = (reason: unknown): void => {
        const { code, text, details } = CfsError.from(reason);
        this.#send({ id, code, text, details });
      };
      this.#own(message.name, message.args).then((result) => this.#send({ id, result }), refuse);
      return;
    }
    const answer = this.#waiting.get(id);
    this.#waiting.delete(id);
    if ("code" in message) answer?.reject(new CfsError(message.code, message.text, { details: message.details }));
    else answer?.resolve(message.result);
  }

  /** All calls fail with this reason, now and later. */
  end(reason: CfsError): void {
    this.#ended = reason;
    for (const { reject } of this.#waiting.values()) reject(reason);
    this.#waiting.clear();
  }
}

/** Carries out a call that has arrived. */
export async function callOn(calls: object, name: string, args: readonly unknown[]): Promise<unknown> {
  return await (calls as Readonly<Record<string, Call>>)[name]?.(...args);
}
