/** A server that sends every frame back, and a client that checks each byte, for the fabric. */
import { assert, silentLogger, systemRandom } from "@cfs/core";
import type { CfsError, Clock } from "@cfs/core";
import { NetworkTransport } from "../network-transport.ts";
import { TransportChoice } from "../transport-choice.ts";
import type { TransportOptions } from "../transport-choice.ts";
import type { Connection, Listener, PayloadPool } from "../transport.ts";
import { machineClock } from "./clock.ts";

const noise = Buffer.alloc(1 << 20);
systemRandom().bytes(noise);

export function choose(options: TransportOptions, clock: Clock = machineClock): Promise<TransportChoice> {
  return TransportChoice.open({ clock, logger: silentLogger, random: systemRandom() }, { transport: "fabric", ...options });
}

/** It overwrites what comes back, so that a late use shows. */
export class StrictPool implements PayloadPool {
  readonly out: Set<Uint8Array> = new Set();

  allocate(lengthBytes: number): Uint8Array {
    const payload = Buffer.allocUnsafeSlow(lengthBytes);
    this.out.add(payload);
    return payload;
  }

  release(payload: Uint8Array): void {
    assert(this.out.delete(payload), "a payload is released once");
    payload.fill(0xdb);
  }
}

export function transportOf(choice: TransportChoice, pool: PayloadPool): NetworkTransport {
  return new NetworkTransport({ clock: machineClock, choice, pool }, { isLocalPreferred: false, keepAliveMs: 0 });
}

export function serveEcho(choice: TransportChoice, pool: PayloadPool): Promise<Listener> {
  return transportOf(choice, pool).listen({ host: "127.0.0.1", port: 0 }, (connection) => {
    connection.onFrames = (frames) => {
      for (const { head, payload } of frames)
        connection.send({ head: Buffer.from(head), payload: [payload] }, () => payload.length > 0 && pool.release(payload));
    };
  });
}

/** Every fourth payload is too small for the fabric. */
function payloadOf(number: number): Buffer {
  return noise.subarray(number % 1000, number % 4 === 3 ? 2000 : 70_000 + ((number * 77_773) % 500_000));
}

export class EchoClient {
  readonly connection: Connection;
  /** Frames whose `onSent` is outstanding. */
  borrowedCount = 0;
  #sent = 0;
  #answered = 0;
  #round: PromiseWithResolvers<CfsError | null> = Promise.withResolvers();

  constructor(connection: Connection, pool: PayloadPool) {
    this.connection = connection;
    connection.onClosed = (reason) => this.#round.resolve(reason);
    connection.onFrames = (frames) => {
      for (const { head, payload } of frames) {
        assert(Buffer.from(head).toString() === String(this.#answered), "frames arrive in order");
        assert(payloadOf(this.#answered++).equals(payload), "payloads arrive unchanged");
        pool.release(payload);
      }
      if (this.#answered === this.#sent) this.#round.resolve(null);
    };
  }

  /** Resolves with null when the frames are back, or with the reason for the end. */
  round(count = 12): Promise<CfsError | null> {
    this.#round = Promise.withResolvers();
    for (let index = 0; index < count; index++, this.borrowedCount++)
      this.connection.send({ head: Buffer.from(String(this.#sent)), payload: [payloadOf(this.#sent++)] }, () => this.borrowedCount--);
    return this.#round.promise;
  }

  async until(isSo: () => boolean): Promise<void> {
    while (!isSo()) assert((await this.round()) === null, "the connection stays open");
  }
}
