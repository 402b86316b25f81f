/**
 * The blocks of an open raw device, for its labels and tables, and to clear what changes its owner.
 *
 * Invariant: after a failed flush or a failed write of a table, nobody knows what the device has.
 * So each later change fails too, until the device is opened again.
 */
import { allEnded, CfsError, inParallel } from "@cfs/core";
import { pageMemory } from "@cfs/native";
import { bufferBytesMax, BufferPool } from "../device/buffer-pool.ts";
import { blockBytes } from "../device/io.ts";
import type { Io, IoFile, IoLane } from "../device/io.ts";
import { ByteBudget } from "../segment/byte-budget.ts";
import { GroupSync } from "../segment/group-sync.ts";
import { joinRuns } from "./extents.ts";
import type { Run } from "./extents.ts";
import { probeBlock } from "./label-format.ts";
import type { BlockReader } from "./area-reading.ts";

/** Each request takes a slot of the ring, and a punch a thread of the kernel too. */
const [requestsMax, punchesMax] = [32, 4];
const zeroBytes = 1 << 20;
let zeros: Uint8Array | undefined;

export class Medium implements BlockReader {
  readonly io: Io;
  readonly file: IoFile;
  /** For the bytes of containers, by their lifetime. */
  readonly lanes: Record<"newData" | "oldData", IoLane>;
  /** False: the device cannot make zeros by itself, so they are written. */
  canZero = true;
  /** Not the shared pool: callers hold its buffers while they wait for a table. */
  readonly #scratch = new BufferPool(pageMemory(bufferBytesMax), { sizeBytes: bufferBytesMax });
  readonly #requests = new ByteBudget(requestsMax);
  readonly #flushes = new GroupSync(() => this.#flushNow());
  #failure: CfsError | null = null;
  /** It goes on over starts, so it tells the age of a copy (probe-mark.ts). */
  probeCount = 0;
  #isProbed = false;
  /** The writes of containers that have ended, and how many of them a flush has covered. */
  writtenCount = 0;
  #flushedCount = 0;

  constructor(io: Io, file: IoFile) {
    this.io = io;
    this.file = file;
    const plain = { file, problems: { passthroughProblem: "it has no descriptor", streamsProblem: "it has no descriptor" } };
    this.lanes = { newData: plain, oldData: plain };
  }

  async openLanes(): Promise<void> {
    for (const lifetime of ["newData", "oldData"] as const)
      this.lanes[lifetime] = (await this.io.openLane?.(this.file, lifetime)) ?? this.lanes[lifetime];
  }

  /** It waits for the requests. */
  close(): Promise<void> {
    return allEnded([...new Set([this.lanes.newData.file, this.lanes.oldData.file, this.file])].map((file) => this.io.close(file)));
  }

  mustBeSound(): void {
    if (this.#failure !== null) throw this.#failure;
  }

  async #vital(work: () => Promise<void>): Promise<void> {
    this.mustBeSound();
    try {
      await work();
    } catch (reason) {
      // A thin device that is full says NO_SPACE, and such a drive would stay in service.
      throw (this.#failure ??= new CfsError("IO", CfsError.from(reason).text, { cause: reason }));
    }
  }

  #withMemory<T>(count: number, work: (memory: Uint8Array) => Promise<T>): Promise<T> {
    return this.#requests.run(1, async () => {
      const memory = await this.#scratch.takeOrWait(count * blockBytes);
      try {
        return await work(memory);
      } finally {
        this.#scratch.give(memory);
      }
    });
  }

  read<T>(block: number, count: number, use: (bytes: Buffer) => T): Promise<T> {
    return this.#withMemory(count, async (memory) => {
      if ((await this.io.read(this.file, memory, block * blockBytes)) < memory.length) throw this.endsEarly(block);
      return use(Buffer.from(memory.buffer, memory.byteOffset, memory.length));
    });
  }

  endsEarly(block: number): CfsError {
    return new CfsError("IO", `${this.file.path} gives no data at ${block * blockBytes}; it was removed, or has shrunk`);
  }

  /** Zeros fill the last block. */
  write(block: number, bytes: Uint8Array): Promise<void> {
    return this.#withMemory(Math.ceil(bytes.length / blockBytes), (memory) => {
      memory.fill(0, bytes.length).set(bytes);
      return this.#vital(() => this.io.write(this.file, [memory], block * blockBytes));
    });
  }

  async #flushNow(): Promise<void> {
    const { writtenCount } = this;
    await this.#vital(() => this.io.syncData(this.file));
    this.#flushedCount = Math.max(this.#flushedCount, writtenCount);
  }

  /** For the writes of containers. Users must not wait for a flush that is under way. */
  async flushWrites(): Promise<void> {
    this.mustBeSound();
    if (this.#flushedCount < this.writtenCount) await this.#flushNow();
  }

  flush(): Promise<void> {
    this.#flushes.unsynced.add(0);
    return this.#flushes.sync();
  }

  async #tryPunch({ block, count }: Run): Promise<boolean> {
    if (!this.canZero) return false;
    try {
      await this.io.punch(this.file, block * blockBytes, count * blockBytes);
    } catch (reason) {
      if (CfsError.from(reason).code !== "NOT_SUPPORTED") throw reason;
      this.canZero = false;
    }
    return this.canZero;
  }

  /** The runs read as zeros, also after a power cut. */
  async zero(runs: readonly Run[]): Promise<void> {
    await inParallel(runs, punchesMax, async (run) => {
      if (await this.#tryPunch(run)) return;
      zeros ??= new Uint8Array(pageMemory(zeroBytes)).fill(0);
      for (let at = run.block * blockBytes, end = at + run.count * blockBytes; at < end; at += zeroBytes)
        await this.io.write(this.file, [zeros.subarray(0, Math.min(zeroBytes, end - at))], at);
    });
    await this.flush();
  }

  /** Tells an SSD that it need not keep the runs. Nothing depends on it. */
  async discard(runs: readonly Run[]): Promise<void> {
    await inParallel(joinRuns(runs), punchesMax, (run) => this.#tryPunch(run)).catch((reason: unknown) => {
      if (!(reason instanceof CfsError)) throw reason;
    });
  }

  /** As the last probe has written it. Null if that block is torn or damaged. */
  storedProbeCount(): Promise<number | null> {
    const countIn = (bytes: Buffer): string | undefined => /^cfs probe (\d{1,15}) \1\0/.exec(bytes.toString("latin1", 0, 64))?.[1];
    return this.read(probeBlock, 1, countIn).then(
      (count) => (count === undefined ? null : Number(count)),
      (reason: unknown) => (CfsError.from(reason), null),
    );
  }

  /** Writes a block, and reads it back. The first one sees whether the device can make zeros. */
  async probe(): Promise<void> {
    await this.#writeProbe();
    if (this.#isProbed) return;
    this.#isProbed = true;
    if (!(await this.#tryPunch({ block: probeBlock, count: 1 }))) return;
    this.canZero = await this.read(probeBlock, 1, (bytes) => bytes[0] === 0);
    await this.#writeProbe();
  }

  /** The count stands twice, so that damage does not pass for age. */
  async #writeProbe(): Promise<void> {
    const text = Buffer.from(`cfs probe ${++this.probeCount} ${this.probeCount}`);
    await this.write(probeBlock, text);
    await this.flush();
    if (!(await this.read(probeBlock, 1, (bytes) => text.compare(bytes, 0, text.length) === 0)))
      throw new CfsError("CORRUPT", `${this.file.path} returns other bytes than cfs has written there; replace the drive`);
  }
}
