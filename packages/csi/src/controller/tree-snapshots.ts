/**
 * Snapshots of volumes. The id of one is its name in cfs.
 *
 * They need no record. The controller takes the snapshot of the holder, so it has the volume's own
 * record of that moment, and outlives the volume. Any other snapshot of cfs can be a source too.
 * Invariant: only snapshots with the prefix of this controller are deleted.
 */
import { adminService } from "@cfs/api";
import type { SnapshotInfo } from "@cfs/api";
import { unless } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { viewSource } from "@cfs/vfs";
import type { Snapshot } from "../generated/messages.ts";
import { refusal } from "../status.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { dataName, imageName } from "./layout.ts";
import type { Kind, Layout, Place } from "./layout.ts";
import { isKey, prefixOf } from "./names.ts";
import { foreign } from "./replies.ts";
import { mustBeKind } from "./requests.ts";
import { recordName, shapeIn } from "./volume-records.ts";
import type { Shape } from "./volume-records.ts";

/** The directory that a restore copies, and the least size of its volume. */
export interface Content extends Pick<SnapshotInfo, "consistencyPoint" | "inode"> {
  readonly sizeBytes: number;
}

export class TreeSnapshots {
  readonly #link: ClusterLink;
  readonly #layout: Layout;
  readonly #prefix: string;

  constructor(link: ClusterLink, layout: Layout) {
    this.#link = link;
    this.#layout = layout;
    this.#prefix = prefixOf(layout.root);
  }

  idOf(key: string): string {
    return this.#prefix + key;
  }

  /** No key has a dot, so this is never the id of a snapshot that Kubernetes has asked for. */
  idForClone(key: string): string {
    return `${this.#prefix}clone.${key}`;
  }

  #isOwn(id: string): boolean {
    return id.startsWith(this.#prefix) && isKey(id.slice(this.#prefix.length));
  }

  /** A file system has 2,000 at most. */
  async #all(): Promise<readonly SnapshotInfo[]> {
    return (await this.#link.admin(adminService.snapshotList, { waitMs: 0 })).snapshots;
  }

  async find(name: string): Promise<SnapshotInfo | null> {
    return (await this.#all()).find((one) => one.name === name) ?? null;
  }

  async create(name: string, path: string): Promise<SnapshotInfo> {
    return (await this.#link.admin(adminService.snapshotCreate, { name, path })).snapshot;
  }

  async #drop(name: string): Promise<void> {
    await unless(["NOT_FOUND"], () => this.#link.admin(adminService.snapshotDelete, { name }));
  }

  dropForClone(key: string): Promise<void> {
    return this.#drop(this.idForClone(key));
  }

  async delete(id: string): Promise<void> {
    if ((await this.find(id)) === null) return;
    if (!this.#isOwn(id)) throw foreign(id, "delete");
    await this.#drop(id);
  }

  /** In the order of their ids. With an empty `volumeId`, those of all volumes. */
  async *after(id: string, volumeId: string): AsyncGenerator<Snapshot, void> {
    const own = (await this.#all()).filter(({ name }) => name > id && this.#isOwn(name));
    for (const info of own.sort((one, other) => (one.name < other.name ? -1 : 1))) {
      if (!volumeId.includes(info.path) && volumeId !== "") continue;
      const snapshot = await this.describe(info);
      if (volumeId === "" || snapshot.sourceVolumeId === volumeId) yield snapshot;
    }
  }

  /** Null unless it is the snapshot of a holder with a record. */
  async #volumeIn({ path, consistencyPoint, inode }: SnapshotInfo): Promise<(Place & Shape) | null> {
    const place = this.#layout.placeAt(path);
    if (place === null || this.#layout.holder(place) !== path) return null;
    const shape = shapeIn(await this.#link.connected.remote.viewAt(consistencyPoint).fetchXattr(inode as InodeNumber, recordName));
    return shape && { ...place, ...shape };
  }

  /** The size is 0 where no record has one. */
  async describe(info: SnapshotInfo): Promise<Snapshot> {
    const { name, path, timeMs } = info;
    const volume = await this.#volumeIn(info);
    return {
      snapshotId: name,
      sourceVolumeId: volume === null ? path : this.#layout.id(volume, volume.kind),
      sizeBytes: volume?.sizeBytes ?? 0,
      creationTime: { seconds: Math.floor(timeMs / 1000), nanos: Math.floor(timeMs % 1000) * 1e6 },
      readyToUse: true,
    };
  }

  /** A snapshot without a record, such as one of a schedule, gives a block volume by its image. */
  async contentOf(info: SnapshotInfo, kind: Kind): Promise<Content> {
    const { consistencyPoint, name } = info;
    const { vfs, remote } = this.#link.connected;
    const [view, volume] = [viewSource(vfs.liveTree, remote, consistencyPoint), await this.#volumeIn(info)];
    let inode = info.inode as InodeNumber;
    if (volume !== null) {
      mustBeKind(volume.kind, kind, `the snapshot ${name}`);
      const data = await view.child(inode, dataName as Name);
      if (data?.kind !== "directory") throw refusal("NOT_FOUND", `the snapshot ${name} lacks the directory ${dataName}`, "use another one");
      inode = data.ino;
    }
    if (kind === "directory") return { consistencyPoint, inode, sizeBytes: volume?.sizeBytes ?? 0 };
    const image = await view.child(inode, imageName as Name);
    if (image?.kind === "file") return { consistencyPoint, inode, sizeBytes: image.sizeBytes };
    throw refusal("INVALID", `the snapshot ${name} has no regular file ${imageName}`, "use one of a block volume");
  }
}
