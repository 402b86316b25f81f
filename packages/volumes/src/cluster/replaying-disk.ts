/**
 * Makes the changes of a disk again that the vfs has answered and could not apply.
 *
 * That happens if a full server rejects a write, if a snapshot has changed the image during an
 * outage, or if the server ends the session. So this keeps each change until a flush has covered
 * it. After a loss, the next write or flush makes them again, in their order, while nothing else
 * runs. Reads and trims need not wait for that, so they work in a full cluster.
 *
 * Invariant: a read sees every answered change, and no flush succeeds while one is missing.
 */
import { CfsError } from "@cfs/core";
import type { Awaitable, ReadResult } from "@cfs/vfs";
import type { Disk, Extent } from "../backend.ts";
import { Gate } from "../gate.ts";
import type { ClusterDisk } from "./cluster-disk.ts";

interface KeptChange {
  readonly number: number;
  readonly offsetBytes: number;
  readonly lengthBytes: number;
  /** Null for zeros. */
  readonly data: Uint8Array | null;
}

/** A flush begins by itself at half of this. At this, changes wait for it. */
const keptBytesMax = 64 << 20;
const changeBytes = 1024;
/** New memory of this size comes from the kernel, which is slow. */
const largeBytes = 128 << 10;
const attemptsMax = 4;

export class ReplayingDisk implements Disk {
  readonly #disk: ClusterDisk;
  readonly #gate = new Gate();
  readonly #kept: KeptChange[] = [];
  /** The large buffers that the last flush has freed. */
  #spares: Uint8Array[] = [];
  #keptBytes = 0;
  #changeCount = 0;
  #loss: CfsError | null = null;
  #ownFlush: Promise<unknown> | null = null;

  constructor(disk: ClusterDisk) {
    this.#disk = disk;
  }

  async read(offsetBytes: number, target: Uint8Array): Promise<void> {
    const read = (): Promise<void> => this.#disk.read(offsetBytes, target);
    if (await this.#retry(() => this.#gate.together(() => read().then(() => this.#isWhole)))) return;
    await this.#gate.alone(async () => {
      await this.#retry(read);
      for (const change of this.#kept) applyTo(target, offsetBytes, change);
    });
  }

  lend(offsetBytes: number, lengthBytes: number): Promise<ReadResult | null> {
    const lend = async (): Promise<ReadResult | null> => {
      const result = await this.#disk.lend(offsetBytes, lengthBytes);
      if (this.#isWhole) return result;
      result?.release();
      return null;
    };
    return this.#retry(() => this.#gate.together(lend));
  }

  write(offsetBytes: number, data: Uint8Array): Promise<void> {
    return this.#change({ offsetBytes, lengthBytes: data.length, data });
  }

  zero(offsetBytes: number, lengthBytes: number): Promise<void> {
    return this.#change({ offsetBytes, lengthBytes, data: null });
  }

  flush(): Promise<void> {
    return this.#afterReplay(async () => {
      const count = this.#changeCount;
      await this.#sync();
      this.#spares = [];
      for (const kept of this.#kept.splice(0, this.#kept.findLastIndex(({ number }) => number <= count) + 1)) {
        this.#keptBytes -= changeBytes + (kept.data?.length ?? 0);
        if (kept.data !== null && kept.lengthBytes >= largeBytes) this.#spares.push(kept.data);
      }
    });
  }

  extents(offsetBytes: number, lengthBytes: number, countMax: number): Promise<Extent[]> {
    const ask = async (): Promise<Extent[]> => {
      const extents = await this.#disk.extents(offsetBytes, lengthBytes, countMax);
      return this.#isWhole ? extents : [{ lengthBytes, isHole: false }];
    };
    return this.#retry(() => this.#gate.together(ask));
  }

  async close(): Promise<void> {
    try {
      await this.#ownFlush;
      if (this.#keptBytes > 0) await this.flush();
    } finally {
      await this.#disk.close();
    }
  }

  async #change(change: Omit<KeptChange, "number">): Promise<void> {
    if (this.#keptBytes >= keptBytesMax) await this.#ownFlush;
    if (this.#keptBytes >= keptBytesMax * (change.data === null ? 2 : 1)) await this.flush();
    const make = async (): Promise<void> => {
      await this.#make(change);
      const { offsetBytes, lengthBytes, data } = change;
      this.#kept.push({ number: ++this.#changeCount, offsetBytes, lengthBytes, data: data && this.#copyOf(data) });
      this.#keptBytes += changeBytes + (data?.length ?? 0);
    };
    await (change.data === null ? this.#retry(() => this.#gate.together(make)) : this.#afterReplay(make));
    // If this flush fails, the next call of the client meets the same error.
    if (2 * this.#keptBytes >= keptBytesMax) this.#ownFlush ??= Promise.allSettled([this.flush()]).then(() => (this.#ownFlush = null));
  }

  #make({ offsetBytes, lengthBytes, data }: Omit<KeptChange, "number">): Promise<void> {
    return data === null ? this.#disk.zero(offsetBytes, lengthBytes) : this.#disk.write(offsetBytes, data);
  }

  #copyOf(data: Uint8Array): Uint8Array {
    const spare = data.length >= largeBytes ? this.#spares.pop() : undefined;
    const copy = spare?.length === data.length ? spare : Buffer.allocUnsafeSlow(data.length);
    copy.set(data);
    return copy;
  }

  readonly #noteLoss = (reason: unknown): void => {
    this.#loss = CfsError.from(reason);
  };

  get #isWhole(): boolean {
    this.#loss = this.#disk.takeLoss() ?? this.#loss;
    return this.#loss === null;
  }

  async #sync(): Promise<void> {
    await this.#disk.flush().catch(this.#noteLoss);
    if (!this.#isWhole) throw this.#loss as CfsError;
  }

  /** The end of a session also fails the calls that are under way. */
  async #retry<T>(call: () => Awaitable<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await call();
      } catch (reason) {
        if (attempt === attemptsMax || !["IO", "STALE_HANDLE"].includes(CfsError.from(reason).code)) throw reason;
      }
    }
  }

  #afterReplay(call: () => Promise<void>): Promise<void> {
    return this.#retry(async () => {
      if (!this.#isWhole) await this.#gate.alone(() => this.#replay());
      await this.#gate.together(call);
    });
  }

  async #replay(): Promise<void> {
    if (this.#loss === null) return;
    // The server may still reject more of the old changes.
    await this.#disk.flush().catch(this.#noteLoss);
    this.#disk.takeLoss();
    this.#loss = null;
    try {
      for (const change of this.#kept) await this.#make(change);
      await this.#sync();
    } catch (reason) {
      this.#noteLoss(reason);
      throw reason;
    }
  }
}

/** `target` has the bytes from `begin` on. */
function applyTo(target: Uint8Array, begin: number, { offsetBytes, lengthBytes, data }: KeptChange): void {
  const [from, to] = [Math.max(begin, offsetBytes), Math.min(begin + target.length, offsetBytes + lengthBytes)];
  if (from >= to) return;
  if (data === null) target.fill(0, from - begin, to - begin);
  else target.set(data.subarray(from - offsetBytes, to - offsetBytes), from - begin);
}
