/** Decides whether requests for pages go on while the kernel forgets files (slot-forgetting.ts). */
import { mustWait } from "../ports/miss.ts";

export class PageGate {
  /** A request has passed. A read may still be on its way to the server then. */
  wasPassed = false;
  #opened: PromiseWithResolvers<void> | null = null;

  /** Ends the step if the gate is closed, unless the kernel cannot go on without the request. */
  pass(isUrgent: boolean): void {
    const opened = this.#opened;
    if (opened !== null && !isUrgent) mustWait(() => opened.promise);
    this.wasPassed = true;
  }

  close(): void {
    this.#opened ??= Promise.withResolvers();
  }

  open(): void {
    this.#opened?.resolve();
    this.#opened = null;
  }
}
