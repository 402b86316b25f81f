/**
 * What people and orchestrators do with volumes. The rules are the same on every back end.
 *
 *     creating, importing ──► available ◄──► in-use
 *                                 └──► deleting
 *
 * A command that was interrupted leaves its state in the record, and can run again.
 */
import { CfsError, formatBytes } from "@cfs/core";
import { fenced } from "./backend.ts";
import type { Backend } from "./backend.ts";
import { Catalog, inUse } from "./catalog.ts";
import type { VolumeParts } from "./catalog.ts";
import { beginMigration, cancelMigration, finishMigration, isMoving, waitForSource } from "./migration/migrations.ts";
import { prepareRemoval, rollBack } from "./rollback.ts";
import {
  checkName,
  checkSize,
  contentOf,
  hasWriter,
  migrationOf,
  mustBeReady,
  recordFormat,
  recordLimits,
  splitName,
  writerClaim,
} from "./volume-record.ts";
import type { Attachment, Migration, SnapshotRecord, VolumeRecord } from "./volume-record.ts";

export interface AttachmentInfo {
  readonly client: string;
  readonly isReadOnly: boolean;
  readonly exportName: string;
}

export interface MigrationInfo {
  readonly client: string;
  readonly exportName: string;
  readonly state: "preparing" | "ready" | "open";
}

export interface VolumeInfo extends Pick<VolumeRecord, "name" | "sizeBytes" | "createdAt" | "source" | "epoch"> {
  /** In a cluster, the path of its data below /.volumes. A rollback changes it. */
  readonly id: string;
  readonly state: "creating" | "importing" | "available" | "in-use" | "deleting";
  /** Includes the data that it shares with snapshots and clones. */
  readonly allocatedBytes: number;
  /** The client that has the right to write. */
  readonly writer: string | null;
  /** The client that gets it next. */
  readonly migration: MigrationInfo | null;
  readonly isWriterConnected: boolean;
  readonly attachments: readonly AttachmentInfo[];
  readonly snapshots: readonly (Omit<SnapshotRecord, "image"> & { readonly id: string })[];
}

export const readOnlyKey = "ro";

function infoOf(name: string, { client, isReadOnly, key }: Attachment): AttachmentInfo {
  return { client, isReadOnly, exportName: key === null ? name : `${name}/${key}` };
}

function migrationInfoOf(name: string, { client, key, sourceToken, isOpened }: Migration): MigrationInfo {
  return { client, exportName: `${name}/${key}`, state: isOpened ? "open" : sourceToken === null ? "preparing" : "ready" };
}

export class Volumes {
  readonly catalog: Catalog;
  readonly #backend: Backend;

  constructor(parts: VolumeParts) {
    this.catalog = new Catalog(parts);
    this.#backend = parts.backend;
  }

  async list(): Promise<VolumeInfo[]> {
    return this.catalog.inSteps(await this.catalog.all(), (record) => this.#info(record));
  }

  async describe(name: string): Promise<VolumeInfo> {
    return this.#info(await this.catalog.get(name));
  }

  create(name: string, sizeBytes: number): Promise<VolumeInfo> {
    return this.#backend.exclusive([name], async () => this.#ready(await this.#make(name, sizeBytes, null, null)));
  }

  /** `source` is VOLUME or VOLUME@SNAPSHOT. */
  async clone(source: string, name: string): Promise<VolumeInfo> {
    const from = splitName(source);
    return this.#backend.exclusive([from.name, name], async () => {
      const record = await this.catalog.get(from.name);
      mustBeReady(record);
      const { image, sizeBytes } = contentOf(record, from.snapshot);
      return this.#ready(await this.#make(name, sizeBytes, source, image));
    });
  }

  snapshot(name: string, snapshot: string): Promise<VolumeInfo> {
    return this.catalog.change(name, async (old) => {
      mustBeReady(old);
      checkName(snapshot, "snapshot");
      const { snapshots, sizeBytes } = old;
      if (snapshots.some((one) => one.name === snapshot)) throw exists(`${name}@${snapshot}`);
      if (snapshots.length >= recordLimits.snapshots) throw tooMany(name, "snapshots", `cfs volume delete ${name}@SNAPSHOT`);
      const made = { name: snapshot, image: await this.#backend.newImageId(old.image), sizeBytes, createdAt: this.catalog.now() };
      const record = await this.catalog.save(old, { garbage: made.image });
      await this.#backend.createImage(made.image, old.image);
      return this.#info(await this.catalog.save(record, { garbage: null, snapshots: [...snapshots, made] }, "snapshot-created", snapshot));
    });
  }

  /** The volume gets the content and the size of the snapshot. All its snapshots stay. */
  rollback(name: string, snapshot: string): Promise<VolumeInfo> {
    return this.catalog.change(name, async (old) => this.#info(await rollBack(this.catalog, old, checkName(snapshot, "snapshot"))));
  }

  /** With `epoch`, a writer asks, and it must still be the current one. */
  resize(name: string, sizeBytes: number, epoch?: number): Promise<VolumeInfo> {
    return this.catalog.change(name, async (record) => {
      mustBeReady(record);
      if (epoch !== undefined && !hasWriter(record, epoch)) throw fenced();
      if (checkSize(sizeBytes) === record.sizeBytes) return this.#info(record);
      if (sizeBytes < record.sizeBytes) {
        throw new CfsError("INVALID", `volume ${name} has ${formatBytes(record.sizeBytes)}, and a volume cannot shrink`, {
          details: { next: "free its unused space with fstrim, or copy its files to a smaller volume" },
        });
      }
      return this.#info(await this.catalog.save(record, { sizeBytes }, "resized", String(sizeBytes)));
    });
  }

  /** `target` is VOLUME or VOLUME@SNAPSHOT. */
  async delete(target: string, withSnapshots = false): Promise<void> {
    const { name, snapshot } = splitName(target);
    await this.catalog.change(name, async (record) => {
      if (snapshot !== null) return this.#deleteSnapshot(record, contentOf(record, snapshot));
      if (record.phase === "ready") {
        if ((await this.catalog.lastingAttachments(record)).length > 0) throw inUse(record);
        if (record.snapshots.length > 0 && !withSnapshots) {
          throw new CfsError("NOT_EMPTY", `volume ${name} has snapshots`, {
            details: { next: `delete them with it: cfs volume delete ${name} --snapshots` },
          });
        }
        for (const { image } of [record, ...record.snapshots]) {
          await this.catalog.mustBeUnread(image, name);
          // No way leads back from the state "deleting".
          await this.#backend.mustBeChangeable(image);
        }
      }
      return this.catalog.erase(record);
    });
  }

  /** With `mayExist`, a client that repeats its request gets the attachment that it has. */
  attach(
    name: string,
    client: string,
    { isReadOnly = false, mayExist = false }: { isReadOnly?: boolean; mayExist?: boolean } = {},
  ): Promise<AttachmentInfo> {
    return this.catalog.change(name, async (record) => {
      mustBeReady(record);
      checkName(client, "client");
      const others = await this.catalog.lastingAttachments(record);
      const own = others.find((one) => one.client === client && one.isReadOnly === isReadOnly && one.key !== null);
      if (own !== undefined && (mayExist || isReadOnly)) return infoOf(name, own);
      if (others.some((one) => !one.isReadOnly || !isReadOnly)) throw inUse(record);
      if (others.length >= recordLimits.attachments) throw tooMany(name, "attachments", `cfs volume detach ${name} --client NAME`);
      const attachment = isReadOnly ? { client, isReadOnly, key: readOnlyKey } : this.#nextWriter(record, client);
      const epoch = record.epoch + (isReadOnly ? 0 : 1);
      await this.catalog.save(record, { epoch, attachments: [...others, attachment] }, "attached", client);
      await this.#backend.fence(record.image);
      return infoOf(name, attachment);
    });
  }

  /** Ends the attachment of `client`, or all. A writer that is still connected needs `isForced`. */
  detach(name: string, client: string | null, isForced = false): Promise<VolumeInfo> {
    return this.catalog.change(name, async (old) => {
      mustBeReady(old);
      const leaving = old.attachments.filter((one) => client === null || one.client === client);
      const writer = old.attachments.find(({ isReadOnly }) => !isReadOnly);
      if (writer !== undefined && leaving.length === 0) throw inUse(old, `name that client, not ${client}`);
      const migration = migrationOf(old);
      if (migration?.isOpened === true && !isForced) throw isMoving(name, migration);
      if (writer !== undefined && !isForced && (await this.catalog.staysClaimed(writerClaim(old)))) {
        throw new CfsError("BUSY", `${writer.client} is still connected to volume ${name}`, {
          details: { next: `unmount and disconnect it there, or cut it off: cfs volume detach ${name} --force` },
        });
      }
      const fields = {
        attachments: old.attachments.filter((one) => !leaving.includes(one)),
        isPlainNameClosed: old.isPlainNameClosed || (isForced && writer?.key === null),
      };
      const type = isForced && writer !== undefined ? "fenced" : "detached";
      const record = leaving.length === 0 ? old : await this.catalog.save(old, fields, type, client ?? writer?.client ?? "");
      await this.#backend.fence(record.image);
      return this.#info(record);
    });
  }

  /** Lets `client` connect beside the writer. Its writes wait for `finishMigration`. */
  async migrate(name: string, client: string): Promise<AttachmentInfo> {
    return infoOf(name, { client, isReadOnly: false, key: await beginMigration(this.catalog, name, client) });
  }

  /** A source that is still connected needs `isForced`. */
  async finishMigration(name: string, client: string, isForced = false): Promise<VolumeInfo> {
    if (!isForced) await waitForSource(this.catalog, name, client);
    return this.catalog.change(name, async (record) => this.#info(await finishMigration(this.catalog, record, client, isForced)));
  }

  /** A target that is still connected needs `isForced`. */
  cancelMigration(name: string, client: string, isForced = false): Promise<VolumeInfo> {
    return this.catalog.change(name, async (record) => this.#info(await cancelMigration(this.catalog, record, client, isForced)));
  }

  /** Makes a volume that only the caller can use, or takes over an import of the same source. */
  beginImport(name: string, sizeBytes: number, source: string): Promise<{ exportName: string; importedBytes: number }> {
    return this.#backend.exclusive([name], async () => {
      const old = await this.catalog.find(name);
      if (old?.phase === "importing" && (old.source !== source || old.sizeBytes !== sizeBytes)) {
        throw new CfsError("EXISTS", `volume ${name} has a part of another image: ${old.source}`, {
          details: { next: `delete it and begin again: cfs volume delete ${name}` },
        });
      }
      const record = old?.phase === "importing" ? old : await this.#make(name, sizeBytes, source, null);
      const writer = this.#nextWriter(record, "import");
      await this.catalog.save(record, { phase: "importing", epoch: record.epoch + 1, attachments: [writer] });
      return { exportName: infoOf(name, writer).exportName, importedBytes: record.importedBytes };
    });
  }

  /** Notes how much is flushed. The volume becomes available when that is all of it. */
  advanceImport(name: string, exportName: string, importedBytes: number): Promise<VolumeInfo> {
    return this.catalog.change(name, async (record) => {
      if (record.phase !== "importing" || exportName !== `${name}/${record.attachments[0]?.key}`)
        throw new CfsError("BUSY", `another command has taken over the import of volume ${name}`);
      if (importedBytes < record.sizeBytes) return this.#info(await this.catalog.save(record, { importedBytes }));
      await this.#backend.fence(record.image);
      return this.#ready(record);
    });
  }

  #nextWriter(record: VolumeRecord, client: string): Attachment {
    return { client, isReadOnly: false, key: this.catalog.nextWriterKey(record) };
  }

  async #make(name: string, sizeBytes: number, source: string | null, sourceImage: string | null): Promise<VolumeRecord> {
    checkSize(sizeBytes);
    const old = await this.catalog.find(name);
    if (old?.phase === "ready" || old?.phase === "importing") throw exists(name);
    if (old !== null) await this.catalog.erase(old);
    const image = await this.#backend.newImageId(sourceImage);
    const own = { name, image, sizeBytes, source, createdAt: this.catalog.now() };
    const unused = { importedBytes: 0, epoch: 0, attachments: [], isPlainNameClosed: false, snapshots: [], garbage: null, history: [] };
    const record = await this.catalog.save({ format: recordFormat, version: 0, phase: "creating", ...own, ...unused }, {});
    await this.#backend.createImage(image, sourceImage);
    return record;
  }

  async #ready(record: VolumeRecord): Promise<VolumeInfo> {
    return this.#info(await this.catalog.save(record, { phase: "ready", attachments: [] }, "created", record.source ?? ""));
  }

  async #deleteSnapshot(record: VolumeRecord, { name, image }: SnapshotRecord): Promise<void> {
    await this.catalog.mustBeUnread(image, `${record.name}@${name}`);
    await prepareRemoval(this.catalog, image, `${record.name}@${name}`);
    const snapshots = record.snapshots.filter((one) => one.name !== name);
    await this.catalog.removeGarbage(await this.catalog.save(record, { snapshots, garbage: image }, "snapshot-deleted", name));
  }

  async #info(record: VolumeRecord): Promise<VolumeInfo> {
    const { name, sizeBytes, createdAt, source, epoch, phase } = record;
    const attachments = await this.catalog.attachments(record);
    const migration = migrationOf(record);
    return {
      name,
      id: record.image,
      state: phase !== "ready" ? phase : attachments.length > 0 ? "in-use" : "available",
      sizeBytes,
      allocatedBytes: await this.#backend.allocatedBytes(record.image),
      createdAt,
      source,
      epoch,
      writer: attachments.find(({ isReadOnly }) => !isReadOnly)?.client ?? null,
      migration: migration && migrationInfoOf(name, migration),
      isWriterConnected: hasWriter(record, epoch) && (await this.#backend.isClaimed(writerClaim(record))),
      attachments: attachments.map((one) => infoOf(name, one)),
      snapshots: record.snapshots.map(({ image, ...shown }) => ({ ...shown, id: image })),
    };
  }
}

function exists(name: string): CfsError {
  return new CfsError("EXISTS", `${name} exists already`, {
    details: { next: `choose another name; to look at it: cfs volume describe ${name.replace(/@.*/s, "")}` },
  });
}

function tooMany(name: string, what: "snapshots" | "attachments", command: string): CfsError {
  return new CfsError("QUOTA", `volume ${name} has ${recordLimits[what]} ${what}, which is the maximum`, {
    details: { next: `remove one: ${command}` },
  });
}
