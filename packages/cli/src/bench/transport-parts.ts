/** What the two processes of `cfs bench --transport` have in common. */
import { type Clock, type Logger, type Random, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { Credentials, Frame, PayloadPool, TransportOptions, TransportUse } from "@cfs/rpc";

export const fragmentBytes: number = 512 << 10;
export const fragmentsInFlight = 8;

export const benchParts: { readonly clock: Clock; readonly random: Random; readonly logger: Logger } = {
  clock: systemClock(),
  random: systemRandom(),
  logger: silentLogger,
};

export interface PeerOrder {
  /** Null: the peer only reports. */
  readonly listen: { readonly credentials: Credentials; readonly options: TransportOptions } | null;
}

export interface PeerReply {
  readonly port: number;
  readonly cpuSeconds: number;
  readonly use: TransportUse | null;
}

export function cpuSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1e6;
}

/** Buffers are used again, as in the pools of servers and mounts. */
export class Fragments implements PayloadPool {
  readonly #free: Uint8Array[] = [];
  readonly #head = new Uint8Array(64);
  readonly #stored = Buffer.alloc(fragmentsInFlight * fragmentBytes, "fragment");
  #count = 0;

  frame(hasPayload: boolean): Frame {
    const at = (this.#count++ % fragmentsInFlight) * fragmentBytes;
    return { head: this.#head, payload: hasPayload ? [this.#stored.subarray(at, at + fragmentBytes)] : [] };
  }

  allocate(lengthBytes: number): Uint8Array {
    return this.#free.pop() ?? new Uint8Array(lengthBytes);
  }

  release(payload: Uint8Array): void {
    this.#free.push(payload);
  }
}
