/**
 * A client with the export name of an attachment or of a migration, as its gateway sees it.
 *
 * It opens the disk of that client, and lets the disk follow the record of the volume.
 */
import { CfsError, isDefect } from "@cfs/core";
import { fenced } from "../backend.ts";
import type { Disk } from "../backend.ts";
import type { Catalog } from "../catalog.ts";
import { randomId } from "../random-id.ts";
import { migrationOf, writerClaim } from "../volume-record.ts";
import type { Attachment, Migration, VolumeRecord } from "../volume-record.ts";
import { dropMigration } from "./migrations.ts";
import { SourceDisk } from "./source-disk.ts";
import type { Writer } from "./source-disk.ts";
import { TargetDisk } from "./target-disk.ts";
import type { HandOverCounts } from "./target-disk.ts";

export type WriterRole = "writer" | "source" | "target";

export class AttachedWriter {
  readonly disk: SourceDisk;
  readonly #catalog: Catalog;
  readonly #writer: Writer;
  readonly #target: TargetDisk | null;
  #following: Promise<unknown> | null = null;

  private constructor(catalog: Catalog, writer: Writer, disk: Disk) {
    this.#catalog = catalog;
    this.#writer = writer;
    this.#target = disk instanceof TargetDisk ? disk : null;
    this.disk = new SourceDisk(catalog, writer, disk);
  }

  static async open(catalog: Catalog, { name, image, attachments }: VolumeRecord, key: string): Promise<AttachedWriter> {
    const { backend, random } = catalog.parts;
    const writer = { name, image, key, client: (attachments[0] as Attachment).client, token: randomId(random) };
    return new AttachedWriter(catalog, writer, await backend.open(image, true, writer.token));
  }

  static async openTarget(
    catalog: Catalog,
    { name, image }: VolumeRecord,
    migration: Migration,
    counts: HandOverCounts,
  ): Promise<AttachedWriter> {
    const { backend, random } = catalog.parts;
    const { client, key, sourceToken } = migration;
    const earlierTokens = await backend.writerTokens(image);
    if (sourceToken === null || !earlierTokens.includes(sourceToken)) {
      throw new CfsError("BUSY", `the source has not prepared volume ${name} for a migration`, {
        details: { next: `wait for the result of: cfs volume migrate ${name} --to ${client}` },
      });
    }
    const target = { name, image, client, key, sourceToken, earlierTokens, token: randomId(random) };
    return new AttachedWriter(catalog, target, new TargetDisk(catalog, counts, target, await backend.open(image, false)));
  }

  get role(): WriterRole {
    return this.#target?.isWriter === false ? "target" : this.disk.isWritingThrough ? "source" : "writer";
  }

  /** Does nothing for a client that is the writer already. */
  async takeOver(): Promise<void> {
    if (this.role === "target") await this.#target?.takeOver();
  }

  /** Returns why the client must go, or null. The next call repeats a step that has failed. */
  follow(record: VolumeRecord): CfsError | null {
    const { name, key } = this.#writer;
    if (migrationOf(record)?.key === key) return null;
    const [writer] = record.attachments;
    if (writer?.key !== key) {
      if (this.role === "target") return new CfsError("STALE_HANDLE", `the migration of volume ${name} was cancelled`);
      return writer?.isReadOnly === false ? new CfsError("STALE_HANDLE", `the right to write has passed to ${writer.client}`) : fenced();
    }
    this.disk.isTargetRunning = migrationOf(record)?.isTargetRunning === true;
    if (this.role === "writer" && migrationOf(record) === null) return null;
    this.#following ??= this.takeOver()
      .then(() => this.disk.follow(record))
      .catch((reason: unknown) => {
        if (isDefect(reason)) throw reason;
        this.#catalog.parts.logger.warn("a step of a migration has failed", { volume: name, reason: CfsError.from(reason).message });
      })
      .finally(() => (this.#following = null));
    return null;
  }

  interrupt(): void {
    this.#target?.interrupt();
  }

  /** Its guest may have moved, so its export name must not open again. */
  async noteIfSourceLeaves(): Promise<void> {
    if (this.role !== "source") return;
    const { name, token } = this.#writer;
    await this.#catalog.parts.backend.exclusive([name], async () => {
      const record = await this.#catalog.find(name);
      const migration = record && migrationOf(record);
      if (record !== null && migration?.sourceToken === token)
        await this.#catalog.save(record, { migration: { ...migration, isSourceThere: false } });
    });
  }

  /** Resolves when the work of `follow` has ended. */
  async settled(): Promise<void> {
    await this.#following;
  }

  /** QEMU ends when its migration fails. If the source is gone too, the guest may have moved. */
  async cancelIfTarget(): Promise<void> {
    if (this.role !== "target") return;
    const { name, key } = this.#writer;
    const { backend } = this.#catalog.parts;
    await backend.exclusive([name], async () => {
      const record = await this.#catalog.find(name);
      const migration = record && migrationOf(record);
      if (record !== null && migration?.key === key && (await backend.isClaimed(writerClaim(record))))
        await dropMigration(this.#catalog, record, migration);
    });
  }
}
