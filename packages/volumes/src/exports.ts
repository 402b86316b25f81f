/**
 * Opens volumes for the clients of one gateway, by their export names:
 *
 *     db              attaches the volume to one connection, until that closes
 *     db/3-5d01c2aa   the writer of epoch 3, with any number of connections to one gateway
 *     db/ro           read-only
 *     db@monday       a snapshot, read-only
 *
 * NBD does not say which connections belong to one client. Only the second form does, so only it
 * allows several connections that write. The target of a migration has that form too, but only one
 * connection until it is the writer.
 */
import { CfsError, Periodic } from "@cfs/core";
import { fenced } from "./backend.ts";
import type { Backend, Claim, Disk } from "./backend.ts";
import { inUse } from "./catalog.ts";
import type { Catalog } from "./catalog.ts";
import { AttachedWriter } from "./migration/attached-writer.ts";
import type { WriterRole } from "./migration/attached-writer.ts";
import { dropMigration, isMoving } from "./migration/migrations.ts";
import type { HandOverCounts } from "./migration/target-disk.ts";
import { mustHavePlainName, withoutPlainClient, withPlainClient } from "./plain-name.ts";
import { contentOf, hasWriter, migrationOf, mustBeReady, splitName, writerClaim } from "./volume-record.ts";
import type { VolumeRecord } from "./volume-record.ts";
import { readOnlyKey } from "./volumes.ts";
import type { Volumes } from "./volumes.ts";

export interface ExportInfo {
  readonly sizeBytes: number;
  readonly isReadOnly: boolean;
  readonly allowsManyConnections: boolean;
}

/** What one connection has. Its size follows the volume. */
export interface OpenExport extends ExportInfo {
  readonly disk: Disk;
  /** An import checks by a flush of its own that its gateway has kept all writes. */
  readonly mayLoseWrites: boolean;
  resize(sizeBytes: number): Promise<void>;
  /** Ends all connections that share the disk, because it is useless. */
  abandon(reason: CfsError): void;
  /** The connection ends, so requests that wait for the end of a migration fail. */
  interrupt(): void;
  /** Call this once, when no request is under way. `isCutOff`: the client did not want to leave. */
  close(isCutOff?: boolean): Promise<void>;
}

export interface ExportClient {
  readonly name: string;
  /** The connection must close. */
  end(reason: CfsError): void;
}

interface Wanted {
  readonly name: string;
  readonly snapshot: string | null;
  readonly key: string | null;
}

interface SharedDisk {
  readonly wanted: Wanted;
  readonly claimKey: string;
  readonly image: string;
  /** Null for readers. */
  readonly epoch: number | null;
  readonly disk: Disk;
  /** Null for readers, and for the plain name. */
  readonly attached: AttachedWriter | null;
  readonly claim: Claim;
  readonly clients: Set<ExportClient>;
  sizeBytes: number;
}

function parse(exportName: string): Wanted {
  if (exportName === "")
    throw new CfsError("NOT_FOUND", "the client names no volume", { details: { next: "add its name: nbd://HOST/VOLUME" } });
  const at = exportName.indexOf("/");
  return at === -1 ? { ...splitName(exportName), key: null } : { ...splitName(exportName.slice(0, at)), key: exportName.slice(at + 1) };
}

function infoOf(record: VolumeRecord, { name, snapshot, key }: Wanted): ExportInfo {
  const { sizeBytes } = contentOf(record, snapshot);
  const isTarget = migrationOf(record)?.key === key;
  if (key === null || key === readOnlyKey) mustBeReady(record);
  else if (record.attachments[0]?.key !== key && !isTarget) {
    throw new CfsError("STALE_HANDLE", `volume ${name} was detached from this export name, or never had it`, {
      details: { next: `see its attachments: cfs volume describe ${name}` },
    });
  }
  const isReadOnly = snapshot !== null || key === readOnlyKey || record.attachments[0]?.isReadOnly === true;
  return { sizeBytes, isReadOnly, allowsManyConnections: isReadOnly || (key !== null && !isTarget) };
}

export class Exports {
  readonly handOvers: HandOverCounts = { done: 0, refused: 0 };
  readonly #volumes: Volumes;
  readonly #machine: string;
  readonly #catalog: Catalog;
  readonly #backend: Backend;
  /** The disks that new connections can join, by the keys of their claims. */
  readonly #disks = new Map<string, SharedDisk>();
  readonly #watch: Periodic;

  /** `machine` tells the gateways of a cluster apart, and stays over a restart. */
  constructor(volumes: Volumes, machine: string = "") {
    this.#volumes = volumes;
    this.#machine = machine;
    this.#catalog = volumes.catalog;
    this.#backend = volumes.catalog.parts.backend;
    this.#catalog.listeners.add((name, record) => this.#followAll(name, record));
    this.#watch = new Periodic(this.#catalog.parts, { intervalMs: 1_000, failure: "the open volumes were not checked" }, async () => {
      for (const shared of [...this.#disks.values()]) {
        this.#follow(shared, await this.#catalog.find(shared.wanted.name));
        await shared.claim.renew();
      }
    });
    this.#watch.start();
  }

  /** The volumes that clients have open, or a snapshot of which. */
  get openNames(): string[] {
    return [...new Set(Array.from(this.#disks.values(), ({ wanted }) => wanted.name))];
  }

  /** The volumes that clients have open for writing. */
  get writers(): { readonly volume: string; readonly role: WriterRole }[] {
    const writing = [...this.#disks.values()].filter(({ epoch }) => epoch !== null);
    return writing.map(({ wanted, attached }) => ({ volume: wanted.name, role: attached?.role ?? "writer" }));
  }

  async names(): Promise<string[]> {
    const ready = (await this.#catalog.all()).filter(({ phase }) => phase === "ready");
    return ready.flatMap(({ name, snapshots }) => [name, ...snapshots.map((snapshot) => `${name}@${snapshot.name}`)]);
  }

  async info(exportName: string): Promise<ExportInfo> {
    const wanted = parse(exportName);
    return infoOf(await this.#catalog.get(wanted.name), wanted);
  }

  async open(exportName: string, client: ExportClient): Promise<OpenExport> {
    const wanted = parse(exportName);
    return this.#catalog.change(wanted.name, async (record) => {
      const info = infoOf(record, wanted);
      // Nobody may join the target of a cancelled migration, whose epoch is used again.
      this.#followAll(wanted.name, record);
      const claimKey = info.isReadOnly ? contentOf(record, wanted.snapshot).image : writerClaim(record);
      const shared =
        (info.allowsManyConnections ? this.#disks.get(claimKey) : undefined) ??
        (info.isReadOnly ? await this.#openDisk(record, wanted, null) : await this.#openWriter(record, wanted, client));
      this.#disks.set(shared.claimKey, shared);
      shared.clients.add(client);
      shared.sizeBytes = info.sizeBytes;
      return {
        ...info,
        disk: shared.disk,
        mayLoseWrites: record.phase === "importing",
        get sizeBytes() {
          return shared.sizeBytes;
        },
        resize: async (sizeBytes) => {
          await shared.attached?.takeOver();
          await this.#volumes.resize(wanted.name, sizeBytes, shared.epoch ?? -1);
        },
        abandon: (reason) => this.#abandon(shared, reason),
        interrupt: () => shared.attached?.interrupt(),
        close: (isCutOff = false) => this.#leave(shared, client, isCutOff),
      };
    });
  }

  close(): Promise<void> {
    return this.#watch.close();
  }

  async #openWriter(record: VolumeRecord, wanted: Wanted, client: ExportClient): Promise<SharedDisk> {
    await this.#mustBeFree(record, wanted);
    const migration = migrationOf(record);
    const epoch = record.epoch + (wanted.key === null || wanted.key === migration?.key ? 1 : 0);
    const shared = await this.#openDisk(record, wanted, epoch);
    try {
      // Saving fails if a detach has overtaken this process while it was paused.
      const attachments = [{ client: client.name, isReadOnly: false, key: null }];
      const plainClients = withPlainClient(record, { place: `${this.#machine} ${client.name}`, image: record.image, epoch });
      if (wanted.key === null) await this.#catalog.save(record, { epoch, attachments, plainClients }, "attached", client.name);
      else if (migration === null) await this.#catalog.save(record, {});
      else if (migration.key === wanted.key) await this.#catalog.save(record, { migration: { ...migration, isOpened: true } });
      else await dropMigration(this.#catalog, record, migration);
      return shared;
    } catch (reason) {
      await release(shared);
      throw reason;
    }
  }

  async #mustBeFree(record: VolumeRecord, { name, key }: Wanted): Promise<void> {
    if (key !== null) {
      const migration = migrationOf(record);
      // The guest may have moved, so a new connection can be a second guest. But a source that has
      // only lost its gateway comes back, which cancels the migration.
      if (migration?.isOpened === true && (migration.key === key || migration.isSourceThere !== true)) throw isMoving(name, migration);
      if (migration?.key === key) return;
      if (!(await this.#catalog.staysClaimed(writerClaim(record)))) return;
      if (migration?.isOpened === true) throw isMoving(name, migration);
      throw new CfsError("BUSY", `volume ${name} is open on another gateway`, { details: { next: "disconnect from that gateway first" } });
    }
    if ((await this.#catalog.lastingAttachments(record)).length > 0)
      throw inUse(record, `read it as ${name}/${readOnlyKey}, or see who has which export name: cfs volume describe ${name}`);
    mustHavePlainName(record);
  }

  async #openDisk(record: VolumeRecord, wanted: Wanted, epoch: number | null): Promise<SharedDisk> {
    const { image, sizeBytes } = contentOf(record, wanted.snapshot);
    const claimKey = epoch === null ? image : writerClaim({ ...record, epoch });
    const claim = await this.#backend.claim(claimKey);
    try {
      const attached = epoch === null || wanted.key === null ? null : await this.#openAttached(record, wanted.key);
      return {
        wanted,
        attached,
        claimKey,
        image,
        epoch,
        claim,
        sizeBytes,
        clients: new Set(),
        disk: attached?.disk ?? (await this.#backend.open(image, epoch !== null)),
      };
    } catch (reason) {
      await claim.release();
      throw reason;
    }
  }

  #openAttached(record: VolumeRecord, key: string): Promise<AttachedWriter> {
    const migration = migrationOf(record);
    if (migration?.key === key) return AttachedWriter.openTarget(this.#catalog, record, migration, this.handOvers);
    return AttachedWriter.open(this.#catalog, record, key);
  }

  #followAll(name: string, record: VolumeRecord | null): void {
    for (const shared of this.#disks.values()) if (shared.wanted.name === name) this.#follow(shared, record);
  }

  /** The back end fences a writer at once. This only closes its connections. */
  #follow(shared: SharedDisk, record: VolumeRecord | null): void {
    const { attached, epoch, clients } = shared;
    if (clients.size === 0) return;
    const content = record === null ? undefined : [record, ...record.snapshots].find(({ image }) => image === shared.image);
    if (record === null || content === undefined) return this.#abandon(shared, fenced());
    const end = attached !== null ? attached.follow(record) : epoch === null || hasWriter(record, epoch) ? null : fenced();
    if (end !== null) this.#abandon(shared, end);
    else shared.sizeBytes = Math.max(shared.sizeBytes, content.sizeBytes);
  }

  #abandon(shared: SharedDisk, reason: CfsError): void {
    this.#forget(shared);
    for (const client of shared.clients) client.end(reason);
  }

  #forget(shared: SharedDisk): void {
    if (this.#disks.get(shared.claimKey) === shared) this.#disks.delete(shared.claimKey);
  }

  async #leave(shared: SharedDisk, client: ExportClient, isCutOff: boolean): Promise<void> {
    shared.clients.delete(client);
    if (shared.clients.size > 0) return;
    this.#forget(shared);
    await release(shared);
    if (!isCutOff) await shared.attached?.noteIfSourceLeaves();
    await shared.attached?.cancelIfTarget();
    const { wanted, epoch, image } = shared;
    if (epoch === null || wanted.key !== null) return;
    await this.#backend.exclusive([wanted.name], async () => {
      const record = await this.#catalog.find(wanted.name);
      if (record === null) return;
      // A command that has waited for this client can come before this note.
      const fields = isCutOff ? {} : { plainClients: withoutPlainClient(record, image, epoch) };
      if (record.image === image && hasWriter(record, epoch))
        await this.#catalog.save(record, { ...fields, attachments: [] }, "detached", client.name);
      else if (!isCutOff) await this.#catalog.save(record, fields);
    });
  }
}

async function release({ claim, disk, attached }: SharedDisk): Promise<void> {
  try {
    await claim.release();
  } finally {
    await attached?.settled();
    await disk.close();
  }
}
