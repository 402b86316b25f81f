/**
 * A writer that overwrites, appends, truncates, renames and replaces one file, and knows what the
 * file may hold after a crash: each byte is that of the last fsync, or of a later change.
 */
import { equal, ok } from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, readFileSync } from "node:fs";
import { open, rename, truncate, writeFile } from "node:fs/promises";

const sizeBytesMax = 1 << 20;

export class Writer {
  syncCount = 0;
  readonly #directory: string;
  readonly #below: (end: number) => number;
  #name = "file-0";
  #renames = 0;
  #syncedRenames = 0;
  /** The first one is synced. */
  #versions: Buffer[] = [Buffer.alloc(0)];

  constructor(directory: string, below: (end: number) => number) {
    this.#directory = directory;
    this.#below = below;
  }

  get path(): string {
    return `${this.#directory}/${this.#name}`;
  }

  /** Resolves with the error that ended it. */
  async run(): Promise<unknown> {
    try {
      for (;;) await this.#step();
    } catch (reason) {
      return reason;
    }
  }

  verify(): void {
    const names = readdirSync(this.#directory).filter((name) => name !== "draft");
    equal(names.length, 1);
    this.#name = names[0] as string;
    this.#renames = Number(this.#name.slice(5));
    ok(this.#renames >= this.#syncedRenames, "a synced rename is lost");
    const [found, sizes] = [readFileSync(this.path), this.#versions.map(({ length }) => length)];
    ok(found.length >= Math.min(...sizes) && found.length <= Math.max(...sizes), "the size is wrong");
    if (!this.#versions.some((version) => version.equals(found)))
      equal(
        found.findIndex((byte, at) => !this.#versions.some((version) => version[at] === byte)),
        -1,
      );
    this.#versions = [found];
  }

  async #step(): Promise<void> {
    const [old, choice] = [this.#versions.at(-1) as Buffer, this.#below(16)];
    const bytes = randomBytes(1 + this.#below(2 ** (8 + this.#below(12))));
    if (choice < 3) {
      await using file = await open(this.path);
      await file.sync();
      [this.#versions, this.#syncedRenames] = [[old], this.#renames];
      this.syncCount++;
    } else if (choice === 3) {
      await rename(this.path, `${this.#directory}/${(this.#name = `file-${++this.#renames}`)}`);
    } else if (choice === 4) {
      await writeFile(`${this.#directory}/draft`, bytes);
      this.#versions.push(bytes);
      await rename(`${this.#directory}/draft`, this.path);
    } else if (choice === 5 || old.length > sizeBytesMax) {
      const sizeBytes = this.#below(4) === 0 ? 0 : this.#below(sizeBytesMax);
      this.#versions.push(Buffer.concat([old], sizeBytes));
      await truncate(this.path, sizeBytes);
    } else {
      const at = choice < 9 ? old.length : this.#below(old.length + 100_000);
      const next = Buffer.concat([old], Math.max(old.length, at + bytes.length));
      next.set(bytes, at);
      this.#versions.push(next);
      await using file = await open(this.path, choice < 9 ? "a" : "r+");
      await file.write(bytes, 0, bytes.length, at);
    }
  }
}
