/**
 * The disk of an attached writer, which can become the source of a migration at any time.
 *
 * Invariant: while a migration names the token of this disk, each answered change is durable. So
 * the target can fence this gateway without asking it, and loses nothing. A change while the target
 * runs shows that there are two guests, and first cancels the migration.
 */
import { assert } from "@cfs/core";
import type { Awaitable } from "@cfs/vfs";
import type { Disk, Extent } from "../backend.ts";
import type { Catalog } from "../catalog.ts";
import { migrationOf } from "../volume-record.ts";
import type { VolumeRecord } from "../volume-record.ts";
import { dropMigration } from "./migrations.ts";

export interface Writer {
  readonly name: string;
  readonly client: string;
  readonly image: string;
  readonly key: string;
  /** Its fencing token. */
  readonly token: string;
}

function isCurrent({ key }: Writer, record: VolumeRecord): boolean {
  return record.attachments[0]?.key === key;
}

export class SourceDisk implements Disk {
  readonly lend?: NonNullable<Disk["lend"]>;
  /** As in the last record that this gateway has seen. */
  isTargetRunning = false;
  readonly #catalog: Catalog;
  readonly #writer: Writer;
  readonly #disk: Disk;
  #isWritingThrough = false;
  #isFollowing = false;

  constructor(catalog: Catalog, writer: Writer, disk: Disk) {
    this.#catalog = catalog;
    this.#writer = writer;
    this.#disk = disk;
    if (disk.lend !== undefined) this.lend = disk.lend.bind(disk);
  }

  get isWritingThrough(): boolean {
    return this.#isWritingThrough;
  }

  read(offsetBytes: number, target: Uint8Array): Awaitable<void> {
    return this.#disk.read(offsetBytes, target);
  }

  write(offsetBytes: number, data: Uint8Array): Awaitable<void> {
    if (this.isTargetRunning) return this.#refuseTarget().then(() => this.#answer(this.#disk.write(offsetBytes, data)));
    return this.#answer(this.#disk.write(offsetBytes, data));
  }

  zero(offsetBytes: number, lengthBytes: number): Awaitable<void> {
    if (this.isTargetRunning) return this.#refuseTarget().then(() => this.#answer(this.#disk.zero(offsetBytes, lengthBytes)));
    return this.#answer(this.#disk.zero(offsetBytes, lengthBytes));
  }

  flush(): Awaitable<void> {
    return this.#disk.flush();
  }

  extents(offsetBytes: number, lengthBytes: number, countMax: number): Awaitable<Extent[]> {
    return this.#disk.extents(offsetBytes, lengthBytes, countMax);
  }

  close(): Awaitable<void> {
    return this.#disk.close();
  }

  /** Begins or ends to write through. `seen` can be old, so it only says what to try. */
  async follow(seen: VolumeRecord): Promise<void> {
    assert(!this.#isFollowing, "the mode of a disk has one change at a time");
    const migration = migrationOf(seen);
    this.#isFollowing = true;
    try {
      if (migration?.sourceToken === null) await this.#prepare();
      else if (migration === null && this.#isWritingThrough) await this.#relax();
    } finally {
      this.#isFollowing = false;
    }
  }

  async #prepare(): Promise<void> {
    const { name, image, token, client } = this.#writer;
    const { backend, logger } = this.#catalog.parts;
    this.#isWritingThrough = true;
    await this.#disk.flush();
    await this.#catalog.change(name, async (record) => {
      const migration = migrationOf(record);
      if (migration?.sourceToken !== null || !isCurrent(this.#writer, record)) return;
      // The client may have gone to another gateway while this one was cut off.
      if (!(await backend.writerTokens(image)).includes(token)) return;
      await this.#catalog.save(record, { migration: { ...migration, sourceToken: token, isSourceThere: true } });
      logger.info("a volume is ready to move, and flushes each write", { volume: name, from: client, to: migration.client });
    });
  }

  /** If the target has the right by now, the fence stops the change. */
  #refuseTarget(): Promise<void> {
    const { name, client } = this.#writer;
    return this.#catalog.change(name, async (record) => {
      const migration = migrationOf(record);
      if (migration?.isTargetRunning !== true || !isCurrent(this.#writer, record)) return;
      await dropMigration(this.#catalog, record, migration);
      const next = `stop the guest on ${migration.client}, which has written nothing`;
      this.#catalog.parts.logger.warn("the guest runs on both hosts, so the source keeps the volume", {
        volume: name,
        writer: client,
        next,
      });
    });
  }

  #relax(): Promise<void> {
    const { name, client } = this.#writer;
    return this.#catalog.change(name, async (record) => {
      if (migrationOf(record) !== null || !isCurrent(this.#writer, record)) return;
      // This process also sees a cancel of its own that is not durable yet.
      await this.#catalog.save(record, {});
      this.#isWritingThrough = false;
      this.#catalog.parts.logger.info("a migration was cancelled", { volume: name, writer: client });
    });
  }

  /** The mode counts when a change ends, because the flush of `#prepare` covers no later one. */
  #answer(changing: Awaitable<void>): Awaitable<void> {
    return changing instanceof Promise ? changing.then(this.#flushIfNeeded) : this.#flushIfNeeded();
  }

  readonly #flushIfNeeded = (): Awaitable<void> => (this.#isWritingThrough ? this.#disk.flush() : undefined);
}
