/**
 * Limits the requests that one device has under way. The others wait here, in order.
 *
 * Without io_uring each request holds a thread until its device answers. So a device that hangs
 * would get all threads in the end, and stop the healthy ones.
 */
import { CfsError, Fifo } from "@cfs/core";

interface Device {
  runningCount: number;
  readonly waiting: Fifo<() => void>;
}

export class DeviceTurns {
  readonly #runningMax: number;
  readonly #waitingMax: number;
  /** Only those with requests. */
  readonly #devices = new Map<number, Device>();

  constructor(runningMax: number, waitingMax: number) {
    this.#runningMax = runningMax;
    this.#waitingMax = waitingMax;
  }

  /** Fails with AGAIN when too many wait for this device. `path` is for that message. */
  async run<T>(id: number, path: string, request: () => Promise<T>): Promise<T> {
    const device = this.#devices.get(id) ?? { runningCount: 0, waiting: new Fifo() };
    this.#devices.set(id, device);
    if (device.runningCount < this.#runningMax) device.runningCount++;
    else if (device.waiting.length >= this.#waitingMax)
      throw new CfsError("AGAIN", `${path}: ${this.#waitingMax} requests wait for the drive already`);
    else {
      const turn = Promise.withResolvers<void>();
      device.waiting.push(turn.resolve);
      await turn.promise;
    }
    try {
      return await request();
    } finally {
      // The turn passes on directly, so that no newer request overtakes.
      if (device.waiting.length > 0) device.waiting.shift()?.();
      else if (--device.runningCount === 0) this.#devices.delete(id);
    }
  }
}
