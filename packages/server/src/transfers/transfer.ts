/**
 * One upload or download, where the requests of a browser meet the calls of the courier.
 *
 * Invariants: it holds one piece at most. Only the courier decides how it has ended, so a stop or a
 * time limit never reports a failure of an upload that is stored. A download that has failed breaks
 * its connection, so no browser takes a part for the whole.
 */
import type { ServerResponse } from "node:http";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";
import type { BrowserEnd } from "./courier-protocol.ts";

export const browserWaitMs = 120_000;

export class Transfer implements BrowserEnd {
  /** Of a download, once it is ready. */
  sizeBytes: number;
  doneBytes = 0;
  /** Undefined while it runs, and null after a success. */
  outcome: CfsError | null | undefined = undefined;
  readonly #clock: Pick<Clock, "after">;
  /** Why the visitor has no access any more; null while there is access. */
  readonly #lostAccess: () => CfsError | null;
  #change: PromiseWithResolvers<void> = Promise.withResolvers();
  #isReady = false;
  #stop: CfsError | null = null;
  #piece: Uint8Array | null = null;
  #isReceiving = false;
  #response: ServerResponse | null = null;

  constructor(clock: Pick<Clock, "after">, sizeBytes: number, lostAccess: () => CfsError | null) {
    this.#clock = clock;
    this.sizeBytes = sizeBytes;
    this.#lostAccess = lostAccess;
  }

  #changed(): void {
    this.#change.resolve();
    this.#change = Promise.withResolvers();
  }

  /** It also returns at the end, and throws if that was a failure. */
  async #forCourier(holds: () => boolean): Promise<void> {
    while (this.outcome === undefined && !holds()) await this.#change.promise;
    if (this.outcome) throw this.outcome;
  }

  async #forBrowser(holds: () => boolean): Promise<void> {
    this.#isReady = true;
    this.#changed();
    const silent = `the browser has sent or taken nothing for ${browserWaitMs / 60_000} minutes`;
    const cancel = this.#clock.after(browserWaitMs, () => this.stop(new CfsError("TIMED_OUT", silent, { details: { next: "try again" } })));
    while (this.#stop === null && !holds()) await this.#change.promise;
    cancel();
    const refusal = this.#stop ?? this.#lostAccess();
    if (refusal !== null) throw refusal;
  }

  /** Resolves when the early checks have passed. */
  whenReady(): Promise<void> {
    return this.#forCourier(() => this.#isReady);
  }

  whenOver(): Promise<void> {
    return this.#forCourier(() => false);
  }

  stop(reason: CfsError): void {
    this.#stop ??= reason;
    this.#changed();
  }

  end(outcome: CfsError | null): void {
    [this.outcome, this.#piece] = [outcome, null];
    if (outcome === null) this.#response?.end();
    else this.#response?.destroy();
    this.stop(outcome ?? new CfsError("INTERRUPTED", "the transfer has ended"));
  }

  /** A browser may repeat a piece whose answer it has missed. `read` gives exactly its bytes. */
  async receive(offsetBytes: number, lengthBytes: number, read: () => Promise<Uint8Array>): Promise<void> {
    if (this.#isReceiving) throw new CfsError("BUSY", "another piece of this upload is still on its way");
    const endBytes = offsetBytes + lengthBytes;
    if (offsetBytes > this.doneBytes || endBytes > this.sizeBytes)
      throw new CfsError("INVALID", `the upload has ${this.doneBytes} of ${this.sizeBytes} bytes, and this piece does not continue it`);
    this.#isReceiving = true;
    try {
      await this.#forCourier(() => this.#piece === null);
      const bytes = await read();
      if (this.outcome) throw this.outcome;
      if (endBytes <= this.doneBytes) return;
      [this.#piece, this.doneBytes] = [bytes.subarray(this.doneBytes - offsetBytes), endBytes];
      this.#changed();
    } finally {
      this.#isReceiving = false;
    }
  }

  async take(): Promise<Uint8Array> {
    await this.#forBrowser(() => this.#piece !== null);
    const piece = this.#piece as Uint8Array;
    this.#piece = null;
    this.#changed();
    return piece;
  }

  get awaitsFetch(): boolean {
    return this.#isReady && this.#response === null && this.#stop === null;
  }

  /** The response has its headers. */
  sendTo(response: ServerResponse): void {
    this.#response = response;
    response.once("close", () => this.stop(new CfsError("INTERRUPTED", "the browser has ended the download")));
    this.#changed();
  }

  begin(sizeBytes: number): Promise<void> {
    this.sizeBytes = sizeBytes;
    return this.#forBrowser(() => this.#response !== null);
  }

  async write(bytes: Uint8Array): Promise<void> {
    let isSent = false;
    this.#response?.write(bytes, (error) => {
      isSent = !error;
      this.#changed();
    });
    await this.#forBrowser(() => isSent);
    this.doneBytes += bytes.length;
  }
}
