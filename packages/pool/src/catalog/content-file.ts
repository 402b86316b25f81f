/**
 * One copy of the catalog: a first commit with all records, and then the commits that followed.
 *
 *   | "cfs pool content 1\n" | frame | frame | …
 *   frame: | crc32c of the rest 4 | length of records 4 | pool 16 | seq 6 | is last 2 | records |
 *
 * Invariant: a commit counts only if all its frames, and all frames before, have their checksums.
 */
import { type FileHandle, open, rename, rm, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import { CfsError, FrameLog, syncPath } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { FileBatch } from "@cfs/native/files";
import { bytePath } from "../paths.ts";
import { mustSucceed, refusal } from "../refusal.ts";

export const contentFormat = 1;
const magic = Buffer.from(`cfs pool content ${contentFormat}\n`);
const log = new FrameLog({ fieldBytes: 24, checksum: crc32c });
const logBytesMin = 1 << 20;

export function framesOf(poolId: string, seq: number, chunks: readonly Uint8Array[]): Buffer[] {
  return chunks.map((chunk, index) => {
    const frame = Buffer.concat([Buffer.alloc(log.headerBytes), chunk]);
    frame.write(poolId, 8, "hex");
    frame.writeUIntLE(seq, 24, 6);
    frame[30] = Number(index === chunks.length - 1);
    return log.seal(frame);
  });
}

async function* readFrames(file: FileHandle): AsyncGenerator<Buffer> {
  const { size } = await file.stat();
  yield* log.read(async (position, buffer) => (await file.read({ buffer, position })).bytesRead, magic.length, size);
}

export class ContentFile {
  readonly path: string;
  poolId: string | null = null;
  /** The last complete commit, or 0. */
  seq = 0;
  /** Why it is not current. */
  problem: string | null = "it is not written yet";
  /** It exists and is not a content file of cfs. */
  isUnknown = false;
  #endBytes = 0;
  #firstBytes = 0;
  #hasTail = false;

  constructor(path: string) {
    this.path = path;
  }

  get sizeBytes(): number {
    return this.#endBytes;
  }

  /** On a nearly full drive it is rewritten early, while the new copy still fits beside it. */
  isLong(freeBytes: number): boolean {
    return this.#endBytes > Math.min(3 * this.#firstBytes + logBytesMin, Math.max(1.25 * this.#firstBytes, freeBytes));
  }

  /** Verifies the file and finds its last commit. */
  async scan(): Promise<void> {
    [this.seq, this.#firstBytes, this.#hasTail] = [0, 0, true];
    try {
      await using file = await open(this.path);
      const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(magic.length), position: 0 });
      this.isUnknown = bytesRead > 0 && !buffer.equals(magic);
      let offset = magic.length;
      for await (const frame of this.isUnknown ? [] : readFrames(file)) {
        offset += frame.length;
        if (frame[30] === 0) continue;
        [this.poolId, this.seq, this.#endBytes] = [frame.toString("hex", 8, 24), frame.readUIntLE(24, 6), offset];
        this.#firstBytes ||= offset;
      }
      this.problem = this.seq > 0 ? null : "it is damaged, or of another format";
    } catch (reason) {
      this.seq = 0;
      this.problem = (reason as NodeJS.ErrnoException).code === "ENOENT" ? "it is missing" : CfsError.from(reason).text;
    }
  }

  /** Passes on the records that `scan` has found. */
  async load(take: (chunk: Uint8Array) => void): Promise<void> {
    await using file = await open(this.path);
    for await (const frame of readFrames(file)) {
      take(log.firstPart(frame));
      if (frame[30] === 1 && frame.readUIntLE(24, 6) === this.seq) return;
    }
    throw refusal("AGAIN", `${this.path} changed while it was read`, "try again");
  }

  async append(frames: readonly Buffer[]): Promise<void> {
    const [batch, path] = [new FileBatch(), bytePath(this.path)];
    if (this.#hasTail) batch.resize(path, this.#endBytes);
    this.#hasTail = false;
    for (const frame of frames) {
      batch.write(path, this.#endBytes, frame);
      this.#endBytes += frame.length;
    }
    batch.sync(path);
    mustSucceed(await batch.run(), "it cannot be written");
  }

  /** After a failure `append` still works, unless `problem` is set. */
  async rewrite(frames: readonly Buffer[]): Promise<void> {
    const draft = `${this.path}.new`;
    this.#firstBytes = this.#endBytes;
    await rm(draft, { force: true });
    try {
      await writeFile(draft, [magic, ...frames], { flag: "wx", mode: 0o600, flush: true });
    } catch (reason) {
      await rm(draft, { force: true });
      throw reason;
    }
    const { problem } = this;
    try {
      // A wrong path in the configuration must not destroy somebody's file.
      if (this.isUnknown) await rename(this.path, `${this.path}.unknown`);
      this.isUnknown = false;
      await rename(draft, this.path);
      await syncPath(dirname(this.path));
    } catch (reason) {
      this.problem = problem ?? "it cannot be replaced";
      throw reason;
    }
    this.#firstBytes = this.#endBytes = frames.reduce((sum, frame) => sum + frame.length, magic.length);
    this.problem = null;
  }
}
