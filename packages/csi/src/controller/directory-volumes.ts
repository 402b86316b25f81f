/**
 * File-system volumes: directories with a quota. docs/internals/csi.md says why each step may be
 * repeated.
 *
 * Invariants: only a holder with the record of its own key is discarded. A copy gets the name
 * `data` when it is complete, and nothing copies into a directory with that name.
 */
import { adminService } from "@cfs/api";
import type { SnapshotInfo } from "@cfs/api";
import { restoreSnapshot } from "@cfs/client";
import { CfsError, formatBytes } from "@cfs/core";
import type { InodeNumber, Logger, Name } from "@cfs/core";
import type { CapacityRange, Snapshot, Strings, Volume, VolumeEntry } from "../messages.ts";
import { isPassing, refusal, statusOf } from "../status.ts";
import { namesOf, superuser, unless } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { Creations } from "./creations.ts";
import { isKey, prefixOf } from "./names.ts";
import type { NodeSessions } from "./node-sessions.ts";
import { isCache, isInRange, sizeFor } from "./requests.ts";
import { TreeSnapshots } from "./tree-snapshots.ts";
import { conflict, contentSourceOf, entryOf, foreign, missing } from "./volume-kind.ts";
import type { VolumeKind, Wish } from "./volume-kind.ts";
import { dataName, VolumeRecords } from "./volume-records.ts";
import type { Holder, Source, VolumeRecord } from "./volume-records.ts";

const copyPrefix = "copy-";
const renameNoReplace = 1;

function mustMatch({ key, range, settings, source }: Wish, record: VolumeRecord): void {
  if (!isInRange(record.sizeBytes, range)) throw conflict("volume", key, `a size of ${formatBytes(record.sizeBytes)}`);
  if (settings.join() !== record.settings.join()) throw conflict("volume", key, "other parameters");
  if (source?.kind !== record.source?.kind || source?.id !== record.source?.id) throw conflict("volume", key, "another source");
}

export class DirectoryVolumes implements VolumeKind {
  readonly records: VolumeRecords;
  readonly #link: ClusterLink;
  readonly #logger: Logger;
  readonly #sessions: NodeSessions;
  readonly #prefix: string;
  readonly #snapshots: TreeSnapshots;
  readonly #creations = new Creations();

  constructor(link: ClusterLink, root: string, logger: Logger, sessions: NodeSessions) {
    this.#sessions = sessions;
    this.#link = link;
    this.#logger = logger;
    this.#prefix = prefixOf(root);
    this.records = new VolumeRecords(link, root);
    this.#snapshots = new TreeSnapshots(link, this.records);
  }

  async hasKey(key: string): Promise<boolean> {
    return (await this.records.find(key)) !== null;
  }

  async create(wish: Wish, signal: AbortSignal): Promise<Volume> {
    const old = await this.records.find(wish.key);
    if (old !== null) mustMatch(wish, old.record);
    await this.#creations.join(wish.key, signal, (stop) => this.#make(wish, stop));
    // The creation may have been that of an earlier call.
    const holder = await this.records.find(wish.key);
    if (holder?.record.isReady !== true) throw refusal("AGAIN", `the volume ${wish.key} was deleted meanwhile`, "try again");
    mustMatch(wish, holder.record);
    return this.#volumeOf(holder);
  }

  async #make(wish: Wish, signal: AbortSignal): Promise<void> {
    const holder = (await this.records.find(wish.key)) ?? (await this.#begin(wish));
    const { key, ino, record } = holder;
    if (record.isReady) return;
    try {
      if (record.source === null) await this.#link.ensure(ino, dataName, 0o777);
      else await this.#copy(holder, record.source, signal);
      await this.#link.connected.vfs.whenDurable();
      await this.#setPolicy(key, [`quota.bytes=${record.sizeBytes}`, ...record.settings]);
      await this.#dropTemporary(holder);
      await this.records.save({ ...holder, record: { ...record, isReady: true } });
    } catch (reason) {
      // After such an answer Kubernetes takes it that nothing was made, and never deletes it.
      if (!isPassing(reason)) await this.#undo(key);
      throw reason;
    }
  }

  async #begin({ name, key, range, settings, source }: Wish): Promise<Holder> {
    if (source !== null && isCache(settings))
      throw refusal("INVALID", "a cache begins empty, so it cannot have a source", "use a StorageClass without cache settings");
    const leastBytes = source === null ? 0 : await this.#sizeOf(source);
    return this.records.add(key, { format: 1, name, sizeBytes: sizeFor(range, leastBytes), settings, source, isReady: false });
  }

  async #sizeOf({ kind, id }: Source): Promise<number> {
    if (kind === "volume") return (await this.#toSnapshot(id)).sizeBytes;
    const snapshot = await this.findSnapshot(id);
    if (snapshot === null) throw missing(kind, id);
    return snapshot.sizeBytes;
  }

  /** Each attempt has a directory of its own, so a stalled controller cannot touch the volume. */
  async #copy(holder: Holder, source: Source, signal: AbortSignal): Promise<void> {
    const path = this.records.holderPath(holder.key);
    for (const name of await this.#link.namesIn(holder.ino)) if (name.startsWith(copyPrefix)) await this.#discard(`${path}/${name}`);
    if ((await this.#link.child(holder.ino, dataName)) !== null) return;
    const content = await this.#snapshots.contentOf(await this.#snapshotFor(holder.key, source));
    const name = (copyPrefix + Buffer.from(this.#link.random.bytes(new Uint8Array(8))).toString("hex")) as Name;
    await this.#link.ensure(holder.ino, name, 0o700, content.inode as InodeNumber);
    try {
      await this.#fill(namesOf(`${path}/${name}`), content, signal);
      await this.#link.connected.vfs.rename(holder.ino, name, holder.ino, dataName as Name, renameNoReplace, superuser);
    } catch (reason) {
      // The volume must then not be undone.
      const isTakenOver = CfsError.from(reason).code === "EXISTS" || (await this.#link.child(holder.ino, name)) === null;
      throw isTakenOver ? refusal("AGAIN", `another controller makes the volume ${holder.key}`, "try again") : reason;
    }
  }

  async #fill(to: readonly Name[], content: Parameters<typeof restoreSnapshot>[1], signal: AbortSignal): Promise<void> {
    const { connected } = this.#link;
    const { problems, problemCount } = await restoreSnapshot(connected, content, { to }, { signal, onProgress: () => undefined });
    const [first] = problems;
    if (first !== undefined) {
      const code = first.code === "QUOTA" ? "QUOTA" : "IO";
      throw refusal(code, `${problemCount} entries were not copied, such as ${first.path}: ${first.message}`, "remove the cause");
    }
  }

  async #snapshotFor(key: string, { kind, id }: Source): Promise<SnapshotInfo> {
    const found = await this.#snapshots.find(kind === "snapshot" ? id : this.#temporaryName(key));
    if (found !== null) return found;
    if (kind === "snapshot") throw missing(kind, id);
    return this.#snapshots.create(this.#temporaryName(key), (await this.#toSnapshot(id)).path);
  }

  /** Which directory the snapshot of a volume takes. */
  async #toSnapshot(id: string): Promise<{ readonly path: string; readonly sizeBytes: number }> {
    const holder = await this.records.find(this.records.keyOfId(id));
    if (holder?.record.isReady === false || (await this.#link.find(id)) === null) throw missing("volume", id);
    if (holder === null) return { path: id, sizeBytes: 0 };
    if (isCache(holder.record.settings))
      throw refusal("INVALID", `${id} is a cache, whose files are in no snapshot and no clone`, "copy its files in a pod");
    return { path: this.records.holderPath(holder.key), sizeBytes: holder.record.sizeBytes };
  }

  /** No key has a dot, so this is never the id of a snapshot that Kubernetes has asked for. */
  #temporaryName(key: string): string {
    return `${this.#prefix}clone.${key}`;
  }

  async #dropTemporary({ key, record }: Holder): Promise<void> {
    if (!record.isReady && record.source?.kind === "volume") await this.#snapshots.delete(this.#temporaryName(key));
  }

  async #undo(key: string): Promise<void> {
    try {
      const holder = await this.records.find(key);
      if (holder?.record.isReady === false) await this.#remove(holder);
    } catch (reason) {
      this.#logger.warn("an unfinished volume stays", { path: this.records.holderPath(key), reason: statusOf(reason).message });
    }
  }

  async #remove(holder: Holder): Promise<void> {
    await this.#dropTemporary(holder);
    await this.#discard(this.records.holderPath(holder.key));
  }

  async #discard(path: string): Promise<void> {
    await unless(["NOT_FOUND"], () => this.#link.admin(adminService.treeDiscard, { path })).catch((reason: unknown) => {
      // Retention, a tenant or another site protects the tree.
      const { code, text, details } = CfsError.from(reason);
      throw code === "NOT_PERMITTED" ? new CfsError("BUSY", text, { details }) : reason;
    });
  }

  async #setPolicy(key: string, set: readonly string[]): Promise<void> {
    await this.#link.admin(adminService.policySet, { path: this.records.idOf(key), set, unset: [], mayShorten: false });
  }

  async delete(id: string): Promise<void> {
    const key = this.records.keyOfId(id);
    if (key !== null) await this.#creations.stop(key);
    const holder = await this.records.find(key);
    if (holder !== null) await this.#remove(holder);
    else if ((await this.#link.find(id)) !== null) throw foreign(id, "delete");
  }

  async expand(id: string, range: CapacityRange): Promise<number> {
    const holder = await this.records.find(this.records.keyOfId(id));
    if (holder === null && (await this.#link.find(id)) !== null) throw foreign(id, "expand");
    if (holder?.record.isReady !== true) throw missing("volume", id);
    const sizeBytes = sizeFor(range, holder.record.sizeBytes);
    if (sizeBytes === holder.record.sizeBytes) return sizeBytes;
    await this.#setPolicy(holder.key, [`quota.bytes=${sizeBytes}`]);
    await this.records.save({ ...holder, record: { ...holder.record, sizeBytes } });
    return sizeBytes;
  }

  #volumeOf({ key, record }: Holder): Volume {
    return { volumeId: this.records.idOf(key), capacityBytes: record.sizeBytes, contentSource: contentSourceOf(record.source) };
  }

  async #entryOf(volume: Volume): Promise<VolumeEntry> {
    const ino = await this.#link.find(volume.volumeId);
    if (ino === null) return entryOf(volume, "its directory was moved or deleted outside of Kubernetes");
    const { blocksFree, blocksAvailable, filesFree } = await this.#link.connected.vfs.statistics(ino);
    if (blocksFree === 0) return entryOf(volume, "it is full; delete files, or ask for a larger size");
    if (blocksAvailable === 0) return entryOf(volume, "the drives of cfs are full; see: cfs admin status");
    return entryOf(volume, filesFree === 0 ? "it has as many files as its quota allows; delete some" : "");
  }

  /** Any other directory is a static volume, whose size is not known. */
  async find(id: string): Promise<VolumeEntry | null> {
    const holder = await this.records.find(this.records.keyOfId(id));
    if (holder !== null) return holder.record.isReady ? this.#entryOf(this.#volumeOf(holder)) : null;
    return (await this.#link.find(id)) === null ? null : this.#entryOf({ volumeId: id, capacityBytes: 0, contentSource: null });
  }

  async *after(id: string): AsyncGenerator<VolumeEntry, void> {
    if (id !== "" && !id.startsWith("/")) return;
    for await (const holder of this.records.after(id)) if (holder.record.isReady) yield await this.#entryOf(this.#volumeOf(holder));
  }

  /** Any number of nodes can use a directory, and Kubernetes keeps to the access mode. */
  async attach(id: string): Promise<Strings> {
    if ((await this.#link.find(id)) === null) throw refusal("NOT_FOUND", `the directory ${id} is gone`, "restore it from a snapshot");
    return {};
  }

  detach(_id: string, nodeId: string): Promise<void> {
    return this.#sessions.fence(nodeId);
  }

  snapshotIdOf(key: string): string {
    return this.#prefix + key;
  }

  async createSnapshot(key: string, volumeId: string): Promise<Snapshot> {
    return this.#snapshots.describe(await this.#snapshots.create(this.snapshotIdOf(key), (await this.#toSnapshot(volumeId)).path));
  }

  #isOwnSnapshot(id: string): boolean {
    return id.startsWith(this.#prefix) && isKey(id.slice(this.#prefix.length));
  }

  async deleteSnapshot(id: string): Promise<void> {
    if ((await this.#snapshots.find(id)) === null) return;
    if (!this.#isOwnSnapshot(id)) throw foreign(id, "delete");
    await this.#snapshots.delete(id);
  }

  async findSnapshot(id: string): Promise<Snapshot | null> {
    const info = await this.#snapshots.find(id);
    return info && this.#snapshots.describe(info);
  }

  async *snapshotsAfter(id: string, volumeId: string): AsyncGenerator<Snapshot, void> {
    const own = (await this.#snapshots.all()).filter(({ name }) => name > id && this.#isOwnSnapshot(name));
    for (const info of own.sort((one, other) => (one.name < other.name ? -1 : 1)))
      if (volumeId === "" || this.#snapshots.volumeIdOf(info) === volumeId) yield await this.#snapshots.describe(info);
  }

  close(): Promise<void> {
    return this.#creations.close();
  }
}
