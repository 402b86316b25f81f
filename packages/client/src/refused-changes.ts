/**
 * The confirmed changes of a running client that no server will apply: after an eviction, or after
 * a rejection. A session of its own saves their data below lost+found.
 *
 * Invariant: until then they lie in a file beside the kept ones, where the next client finds them.
 * Only what has no room there depends on this process.
 */
import { setTimeout as delay } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import { keptMemoryBytes, RefusedMemory, saveKept } from "@cfs/session/client";
import type { Refusal, ReplayParts, SessionClientOptions } from "@cfs/session/client";
import { bringsData } from "@cfs/vfs";
import type { RefusedChange } from "@cfs/vfs";
import { createRefusedFile } from "./kept-files.ts";
import type { RefusedFile } from "./kept-files.ts";

interface Batch {
  readonly memory: ArrayBuffer;
  readonly records: RefusedMemory;
  /** Null: it lies in the memory of this process. */
  readonly file: RefusedFile | null;
}

/** The rejections of one file come one by one. */
const gatherMs = 200;
const transientCodes: readonly string[] = ["AGAIN", "UNREACHABLE", "TIMED_OUT"];

export class RefusedChanges {
  readonly #parts: ReplayParts;
  readonly #options: SessionClientOptions;
  /** The oldest first. */
  readonly #batches: Batch[] = [];
  /** It takes further changes. */
  #open: Batch | null = null;
  /** Null while nothing is to be saved. */
  saving: Promise<void> | null = null;
  #isClosing = false;

  constructor(parts: ReplayParts, options: SessionClientOptions) {
    this.#parts = parts;
    this.#options = options;
  }

  /** The next client would find all of them. */
  get areKept(): boolean {
    return this.#batches.every(({ file }) => file !== null);
  }

  /** Copies the changes. */
  add(refusal: Refusal): void {
    if (refusal.hasSessionEnded) this.#open = null;
    if (this.#open === null && !refusal.changes.some(({ command }) => bringsData(command))) return;
    for (const change of refusal.changes) if (this.#open?.records.add(change) !== true) this.#begin(refusal, change);
    this.saving ??= this.#saveAll();
  }

  #begin(refusal: Refusal, first: RefusedChange): void {
    const file = createRefusedFile();
    const inFile = file && RefusedMemory.over(file.shared, refusal);
    if (file !== null && inFile?.add(first) === true) this.#open = { memory: file.shared.memory, records: inFile, file };
    else {
      file?.remove();
      // Only the pages that are written take memory.
      const memory = new ArrayBuffer(keptMemoryBytes);
      const records = RefusedMemory.over({ memory, reserve: () => true, release: () => undefined }, refusal) as RefusedMemory;
      records.add(first);
      this.#open = { memory, records, file: null };
    }
    this.#batches.push(this.#open);
  }

  async #saveAll(): Promise<void> {
    const failed = new Set<Batch>();
    for (let batch; (batch = this.#batches.find((one) => !failed.has(one))) !== undefined;) {
      await delay(gatherMs);
      if (batch === this.#open) this.#open = null;
      const isSaved = await this.#save(batch);
      if (isSaved === null && !this.#isClosing) continue;
      if (isSaved === true) batch.file?.remove();
      else batch.file?.shared.unlock();
      if (isSaved === true || batch.file !== null) this.#batches.splice(this.#batches.indexOf(batch), 1);
      else failed.add(batch);
    }
    this.saving = null;
  }

  /** Null while the server is away. */
  async #save({ memory, file }: Batch): Promise<boolean | null> {
    const path = file?.path ?? "the memory of this process";
    try {
      return await saveKept(path, memory, this.#parts, this.#options);
    } catch (reason) {
      const { code, message } = CfsError.from(reason);
      if (transientCodes.includes(code)) return null;
      this.#parts.logger.error("refused changes were not saved in lost+found, and stay", { path, reason: message });
      return false;
    }
  }

  /** Makes a last attempt. What has a file is left to the next client then. */
  async close(): Promise<void> {
    this.#isClosing = true;
    await this.saving;
    if (this.#batches.length > 0) await (this.saving ??= this.#saveAll());
  }
}
