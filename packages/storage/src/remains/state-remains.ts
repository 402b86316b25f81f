/**
 * The newest state that the drives of a node still have.
 *
 * RocksDB writes when it opens a directory. So it gets a scratch directory with copies of the small
 * files, and symbolic links to the tables and value files, which it never changes. An encrypted
 * state stays so.
 */
import { copyFile, mkdir, readdir, symlink } from "node:fs/promises";
import { CfsError } from "@cfs/core";
import type { KvEntry, KvKey, KvRange, KvReader } from "@cfs/namespace";
import { fromNodeError } from "../device/node-error.ts";
import { lacksSpace } from "../device/lack-of-space.ts";
import { dataFilePattern, logFilePattern, RocksEngine } from "../kv/rocks-engine.ts";
import type { DriveRemains } from "./drive-remains.ts";

async function openCopy({ directory, key }: DriveRemains["states"][number], scratch: string): Promise<RocksEngine> {
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  for (const name of await readdir(directory)) {
    const [from, to] = [`${directory}/${name}`, `${scratch}/${name}`];
    if (dataFilePattern.test(name)) await symlink(from, to).catch(() => copyFile(from, to));
    else if (logFilePattern.test(name)) await copyFile(from, to);
  }
  return RocksEngine.open(scratch, { isFrozen: true, keyOf: () => key });
}

export class StateRemains implements KvReader {
  /** A read has failed in all copies. */
  hasDamage = false;
  /** They hold the same batch, so one can stand in for a damaged block of another. */
  #newest: RocksEngine[] = [];
  readonly #open: RocksEngine[] = [];

  static async open(drives: readonly DriveRemains[], scratch: string, onNote: (text: string) => void): Promise<StateRemains> {
    const state = new StateRemains();
    let newestBatch = -1;
    for (const [number, copy] of drives.flatMap(({ states }) => states).entries()) {
      try {
        const engine = await openCopy(copy, `${scratch}/${number}`);
        state.#open.push(engine);
        const marker = engine.marker();
        if (marker?.isComplete !== true || marker.batchNumber < newestBatch) continue;
        state.#newest = marker.batchNumber === newestBatch ? [...state.#newest, engine] : [engine];
        newestBatch = marker.batchNumber;
      } catch (reason) {
        const error = fromNodeError(reason, "copy it");
        onNote(`the state in ${copy.directory} cannot be used: ${error.text}`);
        if (error.code !== "NOT_SUPPORTED" && !lacksSpace(error)) continue;
        await state[Symbol.asyncDispose]();
        throw error;
      }
    }
    return state;
  }

  get isEmpty(): boolean {
    return this.#newest.length === 0;
  }

  get(key: KvKey): Uint8Array | null {
    for (const engine of this.#newest) {
      try {
        return engine.get(key);
      } catch (reason) {
        if (engine === this.#newest.at(-1)) throw this.#damaged(reason);
      }
    }
    return null;
  }

  async scan({ begin, end, limit }: KvRange): Promise<readonly KvEntry[]> {
    for (const engine of this.#newest) {
      try {
        return await engine.scan(begin, end, limit);
      } catch (reason) {
        if (engine === this.#newest.at(-1)) throw this.#damaged(reason);
      }
    }
    return [];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#open.map((engine) => engine.close()));
  }

  #damaged(cause: unknown): CfsError {
    this.hasDamage = true;
    return new CfsError("CORRUPT", "a part of the state is damaged in every copy", {
      cause,
      details: { next: "copy out the rest: cfs salvage --help" },
    });
  }
}
