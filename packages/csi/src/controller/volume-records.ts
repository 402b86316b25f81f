/**
 * What the controller knows of its volumes: JSON in the attribute trusted.cfs.csi of the directory
 * ROOT/volumes/KEY. That is the holder of the volume, unless it belongs to a tenant. The holder in
 * a tenant's directory has a copy of the record, for snapshots.
 *
 * Invariant: neither a pod nor a tenant reaches a record. Of a copy only `Shape` is read.
 */
import { rootInode, unless } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { refusal } from "../status.ts";
import { readVolumeId } from "../volume-id.ts";
import { namesOf, superuser } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import type { Kind, Layout, Place } from "./layout.ts";
import { keyOf } from "./names.ts";

export interface Source {
  readonly kind: "snapshot" | "volume";
  readonly id: string;
}

export interface Shape {
  readonly kind: Kind;
  readonly sizeBytes: number;
}

export interface VolumeRecord extends Shape {
  readonly format: 1;
  /** As Kubernetes gave it. */
  readonly name: string;
  readonly tenant: string | null;
  /** Words like trash=7d. */
  readonly settings: readonly string[];
  readonly source: Source | null;
  /** It has its content, its size and its settings. Only then does anybody learn its id. */
  readonly isReady: boolean;
}

export interface OwnVolume extends Place {
  /** The directory that has the record. */
  readonly ino: InodeNumber;
  readonly record: VolumeRecord;
}

export const recordName = "trusted.cfs.csi";
const xattrCreate = 1;
const pageEntries = 256;

/** Null for the record of another key, which somebody has copied or moved there. */
function decode(key: string, ino: InodeNumber, bytes: Uint8Array | null): OwnVolume | null {
  if (bytes === null) return null;
  const record = JSON.parse(Buffer.from(bytes).toString()) as VolumeRecord;
  if (record.format !== 1) throw refusal("BUSY", `a later release has made the volume ${key}`, "upgrade the controller");
  return keyOf(record.name) === key ? { key, tenant: record.tenant, ino, record } : null;
}

/** A tenant may have written these bytes. Null unless they make sense. */
export function shapeIn(bytes: Uint8Array | null): Shape | null {
  try {
    const { kind, sizeBytes } = JSON.parse(Buffer.from(bytes ?? []).toString()) as Partial<Record<keyof Shape, unknown>>;
    const isSize = typeof sizeBytes === "number" && Number.isSafeInteger(sizeBytes) && sizeBytes > 0;
    return isSize && (kind === "block" || kind === "directory") ? { kind, sizeBytes } : null;
  } catch {
    return null;
  }
}

export class VolumeRecords {
  readonly #link: ClusterLink;
  readonly #layout: Layout;
  readonly #folder: string;

  constructor(link: ClusterLink, layout: Layout) {
    this.#link = link;
    this.#layout = layout;
    this.#folder = layout.folder(null);
  }

  pathOf(key: string): string {
    return `${this.#folder}/${key}`;
  }

  /** Makes it if it is missing. Volumes are open to all users, so only root may enter it. */
  async folder(): Promise<InodeNumber> {
    const names = namesOf(this.#folder);
    let at = rootInode;
    for (const [level, name] of names.entries())
      at = (await this.#link.child(at, name)) ?? (await this.#link.ensure(at, name, level === names.length - 1 ? 0o700 : 0o755));
    if ((await this.#link.connected.vfs.getAttributes(at)).attributes.uid === 0) return at;
    throw refusal("ACCESS_DENIED", `${this.#folder} does not belong to root`, "rename it in a mount, or name another --root");
  }

  async find(key: string): Promise<OwnVolume | null> {
    const ino = await this.#link.find(this.pathOf(key));
    return ino === null ? null : decode(key, ino, await unless(["NO_DATA"], () => this.#link.connected.vfs.getXattr(ino, recordName)));
  }

  #keyOfId(id: string): string | null {
    return this.#layout.placeAt(readVolumeId(id)?.path ?? "")?.key ?? null;
  }

  /** Null unless the controller has made a volume with exactly this id. */
  async withId(id: string): Promise<OwnVolume | null> {
    const key = this.#keyOfId(id);
    const volume = key === null ? null : await this.find(key);
    return volume !== null && this.#layout.id(volume, volume.record.kind) === id ? volume : null;
  }

  /** An empty directory without a record is what a kill between the two steps leaves. */
  async add(key: string, record: VolumeRecord): Promise<OwnVolume> {
    for (const path of new Set([this.pathOf(key), this.#layout.holder({ key, tenant: record.tenant })])) {
      const old = await this.#link.find(path);
      if (old !== null && (await this.#link.connected.vfs.liveTree.existing(old)).entryCount > 0)
        throw refusal("EXISTS", `${path} exists, and the driver has not made it`, "rename it in a mount");
    }
    const ino = await this.#link.ensure(await this.folder(), key, 0o700);
    return this.save({ key, tenant: record.tenant, ino, record }, xattrCreate);
  }

  /** Durable when it resolves. */
  async save(volume: OwnVolume, flags = 0): Promise<OwnVolume> {
    const { vfs } = this.#link.connected;
    const text = JSON.stringify(volume.record);
    const holder = volume.tenant === null ? null : await this.#link.find(this.#layout.holder(volume));
    if (holder !== null) await vfs.setXattr(holder, recordName, Buffer.from(text), 0, false, superuser);
    await vfs.setXattr(volume.ino, recordName, Buffer.from(text), flags, false, superuser);
    await vfs.whenDurable();
    // The servers may have refused the change.
    if (JSON.stringify((await this.find(volume.key))?.record) === text) return volume;
    throw refusal("AGAIN", `another controller has changed the volume ${volume.key}`, "try again");
  }

  /** In the order of their keys, from behind the volume with that id. */
  async *after(id: string): AsyncGenerator<OwnVolume, void> {
    const folder = await this.#link.find(this.#folder);
    const key = this.#keyOfId(id);
    let from: string | null = key === null ? "" : `${key}/\x01`;
    while (folder !== null && from !== null) {
      const page = await this.#link.connected.vfs.sorted.page(folder, { from, limit: pageEntries, xattrName: recordName }, superuser);
      for (const { name, attributes, xattr } of page.entries) {
        const volume = decode(name, attributes.ino, xattr);
        if (volume !== null) yield volume;
      }
      from = page.next;
    }
  }
}
