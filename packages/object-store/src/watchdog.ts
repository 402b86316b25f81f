/**
 * Ends the requests that make no progress. A slow one may take any time.
 *
 * The kernel takes megabytes of an upload at once, and on a slow link it wants no more for minutes.
 * So progress is also each change of its send queue. The watchdog counts its looks and not the
 * time, so a pause of this process is no silence of the store.
 */
import type { Socket } from "node:net";
import { pause } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { readSendQueues } from "./send-queues.ts";

export interface Transfer {
  /** Null while the request waits for a connection. */
  socket(): Socket | null;
  /** Of the body: what the kernel has taken. */
  sentBytes: number;
  /** Such a request gets a third of the time, because the SDK tries three times. */
  isCheapToRepeat: boolean;
  fail(reason: Error): void;
}

interface Seen {
  movedBytes: number | null;
  queuedBytes: number | null;
  silentLooks: number;
}

const looksMax = 60;

export class Watchdog {
  readonly #clock: Clock;
  readonly #silenceMsMax: number;
  readonly #transfers = new Map<Transfer, Seen>();
  #isRunning = false;

  constructor(clock: Clock, silenceMsMax: number) {
    this.#clock = clock;
    this.#silenceMsMax = silenceMsMax;
  }

  add(transfer: Transfer): void {
    this.#transfers.set(transfer, { movedBytes: null, queuedBytes: null, silentLooks: 0 });
    if (!this.#isRunning) this.#run().catch((reason: unknown) => this.failAll(reason as Error));
  }

  delete(transfer: Transfer): void {
    this.#transfers.delete(transfer);
  }

  failAll(reason: Error): void {
    for (const transfer of this.#transfers.keys()) transfer.fail(reason);
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      while (this.#transfers.size > 0) {
        await pause(this.#clock, this.#silenceMsMax / looksMax);
        await this.#look();
      }
    } finally {
      this.#isRunning = false;
    }
  }

  async #look(): Promise<void> {
    let queues: ReturnType<typeof readSendQueues> | undefined;
    let hasAnyMoved = false;
    for (const [transfer, seen] of [...this.#transfers]) {
      const socket = transfer.socket();
      if (socket === null) continue;
      const movedBytes = transfer.sentBytes + socket.bytesRead;
      // The table is long on a busy machine, so only an upload that seems to stand still needs it.
      const needsQueue = movedBytes === seen.movedBytes && transfer.sentBytes > 0;
      const queuedBytes = needsQueue ? (await (queues ??= readSendQueues()))(socket) : null;
      const hasMoved = movedBytes !== (seen.movedBytes ?? movedBytes) || queuedBytes !== (seen.queuedBytes ?? queuedBytes);
      Object.assign(seen, { movedBytes, queuedBytes }, hasMoved ? { silentLooks: 0 } : {});
      hasAnyMoved ||= hasMoved;
    }
    for (const [transfer, seen] of this.#transfers) {
      // Its turn comes while the others go on.
      if (hasAnyMoved && transfer.socket() === null) seen.silentLooks = 0;
      if (++seen.silentLooks < (transfer.isCheapToRepeat ? looksMax / 3 : looksMax)) continue;
      const silence = new Error(`no byte has moved for ${(seen.silentLooks * this.#silenceMsMax) / looksMax / 1000} s`);
      // The SDK repeats a request after an error of this name.
      transfer.fail(Object.assign(silence, transfer.isCheapToRepeat ? { name: "TimeoutError" } : {}));
    }
  }
}
