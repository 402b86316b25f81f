/**
 * Snapshots of file-system volumes. The id of one is its name in cfs.
 *
 * They need no record. The controller takes the snapshot of the holder, so it has the volume's own
 * record of that moment, and outlives the volume. Any other snapshot of cfs can be a source too.
 */
import { adminService } from "@cfs/api";
import type { SnapshotInfo } from "@cfs/api";
import type { InodeNumber, Name } from "@cfs/core";
import type { Snapshot } from "../messages.ts";
import { refusal } from "../status.ts";
import { unless } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { snapshotOf } from "./volume-kind.ts";
import { dataName, decodeRecord, recordName } from "./volume-records.ts";
import type { VolumeRecords } from "./volume-records.ts";

export class TreeSnapshots {
  readonly #link: ClusterLink;
  readonly #records: VolumeRecords;

  constructor(link: ClusterLink, records: VolumeRecords) {
    this.#link = link;
    this.#records = records;
  }

  /** A file system has 2,000 at most. */
  async all(): Promise<readonly SnapshotInfo[]> {
    return (await this.#link.admin(adminService.snapshotList, { waitMs: 0 })).snapshots;
  }

  async find(name: string): Promise<SnapshotInfo | null> {
    return (await this.all()).find((one) => one.name === name) ?? null;
  }

  async create(name: string, path: string): Promise<SnapshotInfo> {
    return (await this.#link.admin(adminService.snapshotCreate, { name, path })).snapshot;
  }

  async delete(name: string): Promise<void> {
    await unless(["NOT_FOUND"], () => this.#link.admin(adminService.snapshotDelete, { name }));
  }

  volumeIdOf({ path }: SnapshotInfo): string {
    const key = this.#records.keyOfHolder(path);
    return key === null ? path : this.#records.idOf(key);
  }

  /** The size is 0 where no record has one. */
  async describe(info: SnapshotInfo): Promise<Snapshot> {
    const key = this.#records.keyOfHolder(info.path);
    const view = this.#link.connected.remote.viewAt(info.consistencyPoint);
    const record = key === null ? null : decodeRecord(key, await view.fetchXattr(info.inode as InodeNumber, recordName));
    return snapshotOf(info.name, this.volumeIdOf(info), record?.sizeBytes ?? 0, info.timeMs);
  }

  /** The directory that pods saw. */
  async contentOf(info: SnapshotInfo): Promise<Pick<SnapshotInfo, "consistencyPoint" | "inode">> {
    if (this.#records.keyOfHolder(info.path) === null) return info;
    const { consistencyPoint, inode, name } = info;
    const found = await this.#link.connected.remote.viewAt(consistencyPoint).fetchDirent(inode as InodeNumber, dataName as Name, false);
    if (found?.dirent.kind === "directory") return { consistencyPoint, inode: found.dirent.ino };
    throw refusal("NOT_FOUND", `the snapshot ${name} lacks the directory ${dataName}`, "use another snapshot");
  }
}
