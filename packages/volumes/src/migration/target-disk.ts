/**
 * The disk of the target of a migration. It begins as a reader, and asks for the right to write
 * when its client shows that it runs: by a change, or by more reads than `EarlyReads` can keep.
 *
 * It gets the right only by the command that finishes the migration. libvirt can resume a source
 * whose target runs too, and no request of NBD tells its writes from those before the move. Nor
 * does its end. Only the one who has run the migration knows that it has succeeded.
 *
 * Invariant: before its first change, the record names it as the writer, the source is fenced, and
 * its early reads were found current behind that fence.
 */
import { CfsError, pause } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import { fenced } from "../backend.ts";
import type { Disk, Extent } from "../backend.ts";
import type { Catalog } from "../catalog.ts";
import { Gate } from "../gate.ts";
import { migrationOf } from "../volume-record.ts";
import type { VolumeRecord } from "../volume-record.ts";
import { EarlyReads } from "./early-reads.ts";
import { dropMigration, isSourcePrepared } from "./migrations.ts";
import type { Writer } from "./source-disk.ts";

export interface HandOverCounts {
  done: number;
  refused: number;
}

export interface Target extends Writer {
  readonly sourceToken: string;
  /** The tokens that the image had when the client connected. */
  readonly earlierTokens: readonly string[];
}

const attemptsMax = 5;
const pollMs = 50;
const pollsPerWarning = 200;
const staleReads = "the source has changed what this client has read";

export class TargetDisk implements Disk {
  readonly lend?: NonNullable<Disk["lend"]>;
  readonly #catalog: Catalog;
  readonly #counts: HandOverCounts;
  readonly #target: Target;
  readonly #reader: Disk;
  readonly #gate = new Gate();
  readonly #reads = new EarlyReads();
  #writer: Disk | null = null;
  #refusal: CfsError | null = null;
  #isInterrupted = false;

  constructor(catalog: Catalog, counts: HandOverCounts, target: Target, reader: Disk) {
    this.#catalog = catalog;
    this.#counts = counts;
    this.#target = target;
    this.#reader = reader;
    if (reader.lend !== undefined) this.lend = (...range) => this.#writer?.lend?.(...range) ?? Promise.resolve(null);
  }

  get isWriter(): boolean {
    return this.#writer !== null;
  }

  read(offsetBytes: number, target: Uint8Array): Awaitable<void> {
    if (this.#writer !== null) return this.#writer.read(offsetBytes, target);
    if (!this.#reads.reserve(target.length)) return this.takeOver().then((disk) => disk.read(offsetBytes, target));
    return this.#gate.together(async () => {
      await (this.#writer ?? this.#reader).read(offsetBytes, target);
      this.#reads.note(offsetBytes, target);
    });
  }

  write(offsetBytes: number, data: Uint8Array): Awaitable<void> {
    if (this.#writer !== null) return this.#writer.write(offsetBytes, data);
    return this.takeOver().then((disk) => disk.write(offsetBytes, data));
  }

  zero(offsetBytes: number, lengthBytes: number): Awaitable<void> {
    if (this.#writer !== null) return this.#writer.zero(offsetBytes, lengthBytes);
    return this.takeOver().then((disk) => disk.zero(offsetBytes, lengthBytes));
  }

  /** The changes of the source are durable already. */
  flush(): Awaitable<void> {
    return this.#writer?.flush();
  }

  /** The source could fill a hole, but "data" is always true. */
  extents(offsetBytes: number, lengthBytes: number, countMax: number): Awaitable<Extent[]> {
    return this.#writer?.extents(offsetBytes, lengthBytes, countMax) ?? [{ lengthBytes, isHole: false }];
  }

  async close(): Promise<void> {
    try {
      await this.#writer?.close();
    } finally {
      await this.#reader.close();
    }
  }

  interrupt(): void {
    this.#isInterrupted = true;
  }

  /** A refusal is final. After any other failure, the next call goes on where this has stopped. */
  takeOver(): Promise<Disk> {
    const { name, client } = this.#target;
    const { clock, logger } = this.#catalog.parts;
    return this.#gate.alone(async () => {
      for (let [failureCount, pollCount] = [0, 0]; ; pollCount++) {
        if (this.#refusal !== null) throw this.#refusal;
        try {
          if (this.#writer === null) await this.#catalog.change(name, (record) => this.#attempt(record));
        } catch (reason) {
          if (++failureCount === attemptsMax || !["AGAIN", "IO", "STALE_HANDLE"].includes(CfsError.from(reason).code)) throw reason;
          continue;
        }
        if (this.#writer !== null) return this.#writer;
        if (this.#refusal !== null) continue;
        if (this.#isInterrupted) throw new CfsError("IO", `the connection has ended while the source still had volume ${name}`);
        if (pollCount % pollsPerWarning === pollsPerWarning - 1) {
          const next = `if the source has not run since the move: cfs volume migrate ${name} --to ${client} --finish; otherwise stop this guest`;
          logger.warn("the target of a migration waits for the right to write", { volume: name, client, next });
        }
        await pause(clock, pollMs);
      }
    });
  }

  /** Leaves neither a writer nor a refusal before the migration is finished. */
  async #attempt(record: VolumeRecord): Promise<void> {
    const { key, image, token, earlierTokens } = this.#target;
    const migration = migrationOf(record);
    if (migration?.key === key) {
      if (migration.isTargetRunning === true) return;
      // A refusal before the fence leaves the source running.
      const isPrepared = await isSourcePrepared(this.#catalog, record, migration);
      if (!isPrepared || !(await this.#reads.areCurrent(this.#reader))) {
        await dropMigration(this.#catalog, record, migration);
        this.#refuse(isPrepared ? staleReads : "the source has opened it again");
      } else await this.#catalog.save(record, { migration: { ...migration, isTargetRunning: true } });
    } else if (record.attachments[0]?.key === key) {
      const tokens = await this.#catalog.parts.backend.writerTokens(image);
      if (tokens.every((one) => one === token || earlierTokens.includes(one))) return this.#fenceSource(record);
      this.#refuse("another gateway has opened it");
    } else this.#refusal = fenced();
  }

  /** This process may have been paused for long, so it fences no other writer than the source. */
  async #fenceSource(record: VolumeRecord): Promise<void> {
    const { name, client, image, token, sourceToken } = this.#target;
    const { backend, logger } = this.#catalog.parts;
    const disk = await backend.open(image, true, token, sourceToken);
    try {
      if (!(await this.#reads.areCurrent(this.#reader))) {
        // The name ends first, because QEMU connects again after a refusal.
        await this.#catalog.save(record, { attachments: [] }, "fenced", client);
        return this.#refuse(staleReads);
      }
      // Saving fails if a detach has overtaken this process.
      await this.#catalog.save(record, {});
      this.#writer = disk;
      this.#counts.done++;
      logger.info("the right to write has passed to this gateway", { volume: name, writer: client, epoch: record.epoch });
    } finally {
      if (this.#writer === null) await disk.close();
    }
  }

  #refuse(reason: string): void {
    const { name, client } = this.#target;
    const next = "two guests seem to use this disk; stop this one, which has written nothing";
    this.#refusal = new CfsError("STALE_HANDLE", `${client} may not write to volume ${name}, because ${reason}`, { details: { next } });
    this.#counts.refused++;
    this.#catalog.parts.logger.warn("a hand-over was refused", { volume: name, client, reason, next });
  }
}
