/**
 * Where the file-system volumes of a controller lie (docs/internals/csi.md).
 *
 *     ROOT/volumes/KEY         the holder; its attribute trusted.cfs.csi is the record, as JSON
 *     ROOT/volumes/KEY/data    what pods see; this path is the id of the volume
 *
 * Invariant: a pod reaches only `data`, so it can neither change nor forge a record.
 */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { refusal } from "../status.ts";
import { namesOf, superuser, unless } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { isKey, keyOf } from "./names.ts";

export interface Source {
  readonly kind: "snapshot" | "volume";
  readonly id: string;
}

export interface VolumeRecord {
  readonly format: 1;
  /** As Kubernetes gave it. */
  readonly name: string;
  readonly sizeBytes: number;
  /** Words like trash=7d. */
  readonly settings: readonly string[];
  readonly source: Source | null;
  /** It has its content, its quota and its settings. Only then does anybody learn its id. */
  readonly isReady: boolean;
}

export interface Holder {
  readonly key: string;
  readonly ino: InodeNumber;
  readonly record: VolumeRecord;
}

export const recordName = "trusted.cfs.csi";
export const dataName = "data";
const xattrCreate = 1;
const pageEntries = 256;

/** Null for the record of another key, which somebody has copied or moved there. */
export function decodeRecord(key: string, bytes: Uint8Array | null): VolumeRecord | null {
  if (bytes === null) return null;
  const record = JSON.parse(Buffer.from(bytes).toString()) as VolumeRecord;
  if (record.format !== 1) throw refusal("BUSY", `a later release has made the volume ${key}`, "upgrade the controller");
  return keyOf(record.name) === key ? record : null;
}

export class VolumeRecords {
  readonly #link: ClusterLink;
  readonly #folder: string;

  constructor(link: ClusterLink, root: string) {
    this.#link = link;
    this.#folder = `${root}/volumes`;
  }

  holderPath(key: string): string {
    return `${this.#folder}/${key}`;
  }

  idOf(key: string): string {
    return `${this.holderPath(key)}/${dataName}`;
  }

  /** Null for a path that is not the place of a holder. */
  keyOfHolder(path: string): string | null {
    const key = path.slice(this.#folder.length + 1);
    return isKey(key) && path === this.holderPath(key) ? key : null;
  }

  keyOfId(id: string): string | null {
    return id.endsWith(`/${dataName}`) ? this.keyOfHolder(id.slice(0, -dataName.length - 1)) : null;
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

  async find(key: string | null): Promise<Holder | null> {
    const ino = key === null ? null : await this.#link.find(this.holderPath(key));
    if (key === null || ino === null) return null;
    const record = decodeRecord(key, await unless(["NO_DATA"], () => this.#link.connected.vfs.getXattr(ino, recordName)));
    return record && { key, ino, record };
  }

  /** An empty holder without a record is what a kill between the two steps leaves. */
  async add(key: string, record: VolumeRecord): Promise<Holder> {
    const ino = await this.#link.ensure(await this.folder(), key, 0o700);
    if ((await this.#link.namesIn(ino)).length > 0)
      throw refusal("EXISTS", `${this.holderPath(key)} exists, and the driver has not made it`, "rename it in a mount");
    return this.save({ key, ino, record }, xattrCreate);
  }

  /** Durable when it resolves. */
  async save(holder: Holder, flags = 0): Promise<Holder> {
    const { vfs } = this.#link.connected;
    const text = JSON.stringify(holder.record);
    await vfs.setXattr(holder.ino, recordName, Buffer.from(text), flags, false, superuser);
    await vfs.whenDurable();
    // The servers may have refused the change.
    if (JSON.stringify((await this.find(holder.key))?.record) === text) return holder;
    throw refusal("AGAIN", `another controller has changed the volume ${holder.key}`, "try again");
  }

  /** In the order of their ids, from behind that id. */
  async *after(id: string): AsyncGenerator<Holder, void> {
    const folder = await this.#link.find(this.#folder);
    const key = this.keyOfId(id);
    let from: string | null = key === null ? "" : `${key}/\x01`;
    while (folder !== null && from !== null) {
      const page = await this.#link.connected.vfs.sorted.page(folder, { from, limit: pageEntries, xattrName: recordName }, superuser);
      for (const { name, attributes, xattr } of page.entries) {
        const record = decodeRecord(name, xattr);
        if (record !== null) yield { key: name, ino: attributes.ino, record };
      }
      from = page.next;
    }
  }
}
