/**
 * Many writers of a file, whose records are each filled with one number. The writers go through
 * it in stripes. Some scenes add writes to the records of others, appends and truncates.
 */
import type { KernelFile } from "../together/kernel-file.ts";
import { SafetyViolation } from "../violation.ts";
import { appendedValue, file as object } from "./cell-model.ts";
import type { Probe, Scene, Stage } from "./scene.ts";
import { orCode } from "./writer.ts";
import type { Writer } from "./writer.ts";

const largeBytes = 47_008;
/** So many large records in a row make a mount pack a segment. */
const burstCount = 20;

export class FileScene implements Scene {
  readonly name: string;
  readonly mayConflict = true;
  readonly #stage: Stage;
  readonly #path: string;
  readonly #recordBytes: number;
  readonly #rates: Readonly<Record<"overlap" | "resize" | "look", number>>;
  readonly #files = new Map<Writer, KernelFile>();
  /** By rank: the records that it has written in its stripe. */
  readonly #counts: number[];
  #lastValue = appendedValue;

  constructor(stage: Stage) {
    const { random, top, writerCount } = (this.#stage = stage);
    const [overlap, resize] = random.chance(0.4) ? [0, 0] : [random.pick([0.05, 0.5]), random.pick([0, 0.03, 0.3, 1])];
    this.#rates = { overlap, resize, look: random.pick([0.02, 0.1, 0.4]) };
    // The page cache splits records that cross pages, so those are not atomic.
    this.#recordBytes = random.pick(overlap === 0 ? [512, 5_000, largeBytes] : [16, 512, 4_096]);
    this.#path = `${top}/a/file`;
    this.#counts = Array.from({ length: writerCount }, () => 0);
    this.name = overlap === 0 ? "different bytes" : resize === 0 ? "the same bytes" : resize === 1 ? "appends" : "appends and truncates";
  }

  async step(writer: Writer): Promise<unknown> {
    const { random, kernel, rank } = writer;
    if (random.chance(0.02)) await this.leave(writer);
    const file = this.#files.get(writer) ?? (await kernel.open(this.#path, "r+"));
    this.#files.set(writer, file);
    const near = Math.max(0, this.#lastOf(random.below(this.#counts.length)) + random.pick([0, 0, 0, -1, 1]) * this.#counts.length);
    if (random.chance(this.#rates.look)) return random.chance(0.2) ? this.#size(writer) : this.#read(writer, file, near);
    if (random.chance(this.#rates.resize)) {
      if (this.#rates.resize < 1 && random.chance(0.3))
        return writer.record({ object, kind: "cut", at: near }, () => file.truncate(near * this.#recordBytes));
      const log = await kernel.open(this.#path, "a");
      await writer.record({ object, kind: "append", value: appendedValue }, () => log.write(0, this.#recordOf(appendedValue)));
      return this.#close(writer, log);
    }
    const overlaps = random.chance(this.#rates.overlap);
    const isBurst = this.#recordBytes === largeBytes && random.chance(0.05);
    for (let count = isBurst ? burstCount : 1; count > 0; count--) {
      if (!overlaps) this.#counts[rank] = (this.#counts[rank] ?? 0) + 1;
      const [at, value] = [overlaps ? near : this.#lastOf(rank), ++this.#lastValue];
      await writer.record({ object, kind: "put", at, value }, () => file.write(at * this.#recordBytes, this.#recordOf(value)));
      if (isBurst && writer.mustSync) break;
    }
    // This also shows the checker early which write has won.
    return overlaps && random.chance(0.5) && this.#read(writer, file, near);
  }

  async leave(writer: Writer): Promise<void> {
    const file = this.#files.get(writer);
    this.#files.delete(writer);
    if (file !== undefined) await this.#close(writer, file);
  }

  async review(writer: Writer): Promise<void> {
    const bytes = await writer.kernel.readFile(this.#path);
    await this.#size(writer);
    for (let at = 0; at * this.#recordBytes < bytes.length + this.#recordBytes; at++) {
      const value = this.#valueOf(bytes.subarray(at * this.#recordBytes, (at + 1) * this.#recordBytes));
      if (value === null && !this.#stage.hasVictim) throw new SafetyViolation("whole records", `record ${at} of ${this.#path} is torn`);
      if (value === 0 && this.#rates.resize === 1) throw new SafetyViolation("whole records", `append ${at} to ${this.#path} is a hole`);
      writer.begin({ object, kind: "read", at })(value);
    }
  }

  probes(): Probe[] {
    return this.#counts.map((_, rank): Probe => {
      const at = this.#lastOf(rank);
      const outputOf: Probe["outputOf"] = async (file) =>
        file === null ? "NOT_FOUND" : withoutEnd(this.#valueOf(await file.read(at * this.#recordBytes, this.#recordBytes)));
      return { input: { object, kind: "get", at }, path: this.#path, outputOf };
    });
  }

  #lastOf(rank: number): number {
    return Math.max(0, (this.#counts[rank] ?? 0) - 1) * this.#counts.length + rank;
  }

  #close(writer: Writer, file: KernelFile): Promise<unknown> {
    return orCode(writer.isVictim ? ["IO"] : [], file.close());
  }

  #size(writer: Writer): Promise<unknown> {
    return writer.record({ object, kind: "size" }, async () => {
      const count = Number((await writer.kernel.stat(this.#path)).size) / this.#recordBytes;
      return Number.isInteger(count) || this.#recordBytes <= 4096 ? count : null;
    });
  }

  /** After a truncate on another mount, the page cache can show zeros behind the end. */
  #read(writer: Writer, file: KernelFile, at: number): Promise<unknown> {
    const knowsEnd = file.isDirect || this.#rates.resize === 0;
    return writer.record({ object, kind: knowsEnd ? "read" : "get", at }, async () => {
      const value = this.#valueOf(await file.read(at * this.#recordBytes, this.#recordBytes));
      return knowsEnd ? value : withoutEnd(value);
    });
  }

  #recordOf(value: number): Buffer {
    return Buffer.from(new Uint32Array(this.#recordBytes / 4).fill(value).buffer);
  }

  /** -1: behind the end. Null: a write of several pages is half done. */
  #valueOf(bytes: Buffer): number | null {
    if (bytes.length === 0) return -1;
    if (bytes.length >= 4 && bytes.equals(this.#recordOf(bytes.readUInt32LE()))) return bytes.readUInt32LE();
    if (this.#recordBytes > 4096) return null;
    throw new SafetyViolation("whole records", `a record within one page of ${this.#path} is torn`);
  }
}

function withoutEnd(value: number | null): number | null {
  return value === -1 ? 0 : value;
}
