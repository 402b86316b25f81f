/**
 * Makes and removes volumes. docs/internals/csi.md says why each step may be repeated.
 *
 * Invariants: only a volume with the record of its own key is discarded. A copy gets the name
 * `data` when it is complete, and nothing copies into a directory with that name.
 */
import { adminService } from "@cfs/api";
import type { SnapshotInfo } from "@cfs/api";
import { restoreSnapshot } from "@cfs/client";
import { CfsError, unless } from "@cfs/core";
import type { InodeNumber, Logger, Name } from "@cfs/core";
import type { CapacityRange } from "../generated/messages.ts";
import { isPassing, refusal, statusOf } from "../status.ts";
import { idBytesMax, parseVolumeId } from "../volume-id.ts";
import { namesOf, superuser } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { growImage, makeImage, mustSuitImages } from "./images.ts";
import { dataName, imageName } from "./layout.ts";
import type { Layout } from "./layout.ts";
import { missing } from "./replies.ts";
import { isCache, mustBeKind, sizeFor } from "./requests.ts";
import type { Wish } from "./requests.ts";
import { holderIn, mustStayWithTenant, tenantDirectory } from "./tenants.ts";
import type { Content, TreeSnapshots } from "./tree-snapshots.ts";
import type { OwnVolume, Source, VolumeRecords } from "./volume-records.ts";

export interface VolumeParts {
  readonly link: ClusterLink;
  readonly layout: Layout;
  readonly logger: Logger;
  readonly records: VolumeRecords;
  readonly snapshots: TreeSnapshots;
}

const copyPrefix = "copy-";
const holderEntriesMax = 100;
const renameNoReplace = 1;

/** Which directory the snapshot of a volume takes. */
export async function toSnapshot({ link, layout, records }: VolumeParts, id: string): Promise<{ path: string; sizeBytes: number }> {
  const [volume, parsed] = [await records.withId(id), parseVolumeId(id)];
  if (volume?.record.isReady === false || !(await link.has(parsed))) throw missing("volume", id);
  if (volume === null && parsed.kind === "block")
    throw refusal("INVALID", `${id} is a static block volume, which has no snapshots and no clones`, "copy its image with: cfs clone");
  if (volume === null) return { path: id, sizeBytes: 0 };
  if (isCache(volume.record.settings))
    throw refusal("INVALID", `${id} is a cache, whose files are in no snapshot and no clone`, "copy its files in a pod");
  return { path: layout.holder(volume), sizeBytes: volume.record.sizeBytes };
}

export class VolumeMaker {
  readonly #parts: VolumeParts;
  readonly #link: ClusterLink;

  constructor(parts: VolumeParts) {
    this.#parts = parts;
    this.#link = parts.link;
  }

  async make(wish: Wish, signal: AbortSignal): Promise<void> {
    const { records } = this.#parts;
    const volume = (await records.find(wish.key)) ?? (await this.#begin(wish));
    if (volume.record.isReady) return;
    try {
      const sizeBytes = await this.#furnish(volume, wish.range, signal);
      await this.#dropTemporary(volume);
      await records.save({ ...volume, record: { ...volume.record, sizeBytes, isReady: true } });
    } catch (reason) {
      // After such an answer Kubernetes takes it that nothing was made, and never deletes it.
      if (!isPassing(reason)) await this.#undo(volume.key);
      throw reason;
    }
  }

  async #begin(wish: Wish): Promise<OwnVolume> {
    const { layout, records } = this.#parts;
    const { name, key, kind, tenant, range, settings, source } = wish;
    const id = layout.id(wish, kind);
    if (id.length > idBytesMax)
      throw refusal("INVALID", `the id ${id} has more than the ${idBytesMax} bytes that CSI allows`, "use a shorter --root or tenant");
    if (source !== null && isCache(settings))
      throw refusal("INVALID", "a cache begins empty, so it cannot have a source", "use a StorageClass without cache settings");
    if (tenant !== null) await tenantDirectory(this.#link, layout, tenant);
    const sizeBytes = sizeFor(range, source === null ? 0 : await this.#checkSource(wish, source), kind);
    await records.folder();
    const path = tenant === null ? layout.folder(null) : layout.base(tenant);
    const { settings: inherited } = await this.#link.admin(adminService.policyShow, { path });
    if (kind === "block") mustSuitImages(inherited, path);
    // The claim has not asked for files that expire, and nothing can be discarded from a cache.
    const cache = inherited.find((setting) => setting.name.startsWith("cache."));
    if (cache !== undefined)
      throw refusal("INVALID", `no volume can lie in the cache ${cache.from}`, "give the cache settings to a StorageClass instead");
    return records.add(key, { format: 1, name, kind, tenant, sizeBytes, settings, source, isReady: false });
  }

  /** Resolves with its size. */
  async #checkSource({ kind, tenant }: Wish, source: Source): Promise<number> {
    const { layout, snapshots } = this.#parts;
    const what = `the ${source.kind} ${source.id}`;
    if (source.kind === "volume") {
      const { path, sizeBytes } = await toSnapshot(this.#parts, source.id);
      mustBeKind(parseVolumeId(source.id).kind, kind, what);
      mustStayWithTenant(what, layout.tenantAt(path), tenant);
      return sizeBytes;
    }
    const info = await snapshots.find(source.id);
    if (info === null) throw missing(source.kind, source.id);
    mustStayWithTenant(what, layout.tenantAt(info.path), tenant);
    return (await snapshots.contentOf(info, kind)).sizeBytes;
  }

  /** Gives it its content, its settings and its size. Resolves with that size. */
  async #furnish(volume: OwnVolume, range: CapacityRange, signal: AbortSignal): Promise<number> {
    const { link, layout } = this.#parts;
    const { key, tenant, record } = volume;
    const holder = tenant === null ? volume.ino : await holderIn(link, await tenantDirectory(link, layout, tenant), key);
    if (record.source !== null) await this.#copy(volume, holder, record.source, signal);
    else if (record.kind === "block") await makeImage(link, await link.ensure(holder, dataName, 0o700));
    else await link.ensure(holder, dataName, 0o777);
    await link.connected.vfs.whenDurable();
    return this.setSize(volume, record.sizeBytes, range, record.settings);
  }

  /** Resolves with the size. That is more than `leastBytes` if an image has grown beyond it. */
  async setSize(volume: OwnVolume, leastBytes: number, range: CapacityRange, settings: readonly string[] = []): Promise<number> {
    const path = this.#parts.layout.data(volume);
    const isBlock = volume.record.kind === "block";
    const set = isBlock ? settings : [`quota.bytes=${leastBytes}`, ...settings];
    if (set.length > 0) await this.#link.admin(adminService.policySet, { path, set, unset: [], mayShorten: false });
    if (!isBlock) return leastBytes;
    const image = `${path}/${imageName}`;
    const sizeBytes = sizeFor(range, Math.max(leastBytes, (await this.#link.file(image))?.sizeBytes ?? 0), "block");
    await growImage(this.#link, image, sizeBytes);
    return sizeBytes;
  }

  /** Each attempt has a directory of its own, so a stalled controller cannot touch the volume. */
  async #copy(volume: OwnVolume, holder: InodeNumber, source: Source, signal: AbortSignal): Promise<void> {
    const path = this.#parts.layout.holder(volume);
    // A tenant can put any names there, and any number of them.
    if ((await this.#link.connected.vfs.liveTree.existing(holder)).entryCount > holderEntriesMax)
      throw refusal("BUSY", `${path} has more than ${holderEntriesMax} entries`, "keep other files out of it");
    for (const name of await this.#link.namesIn(holder)) if (/^copy-[0-9a-f]{16}$/.test(name)) await this.#discard(`${path}/${name}`);
    if ((await this.#link.child(holder, dataName)) !== null) return;
    const content = await this.#parts.snapshots.contentOf(await this.#snapshotFor(volume, source), volume.record.kind);
    const name = (copyPrefix + Buffer.from(this.#link.random.bytes(new Uint8Array(8))).toString("hex")) as Name;
    await this.#link.ensure(holder, name, 0o700, content.inode as InodeNumber);
    try {
      await this.#fill(namesOf(`${path}/${name}`), content, signal);
      await this.#link.connected.vfs.rename(holder, name, holder, dataName as Name, renameNoReplace, superuser);
    } catch (reason) {
      // The volume must then not be undone.
      const isTakenOver = CfsError.from(reason).code === "EXISTS" || (await this.#link.child(holder, name)) === null;
      throw isTakenOver ? refusal("AGAIN", `another controller makes the volume ${volume.key}`, "try again") : reason;
    }
  }

  async #fill(to: readonly Name[], content: Content, signal: AbortSignal): Promise<void> {
    const { connected } = this.#link;
    const { problems, problemCount } = await restoreSnapshot(connected, content, { to }, { signal, onProgress: () => undefined });
    const [first] = problems;
    if (first !== undefined) {
      const code = first.code === "QUOTA" ? "QUOTA" : "IO";
      throw refusal(code, `${problemCount} entries were not copied, such as ${first.path}: ${first.message}`, "remove the cause");
    }
  }

  async #snapshotFor({ key, tenant }: OwnVolume, { kind, id }: Source): Promise<SnapshotInfo> {
    const { layout, snapshots } = this.#parts;
    const name = kind === "snapshot" ? id : snapshots.idForClone(key);
    const found = await snapshots.find(name);
    if (found === null && kind === "snapshot") throw missing(kind, id);
    const info = found ?? (await snapshots.create(name, (await toSnapshot(this.#parts, id)).path));
    // Since the first attempt, the name may have gone to another snapshot.
    mustStayWithTenant(`the ${kind} ${id}`, layout.tenantAt(info.path), tenant);
    return info;
  }

  async #dropTemporary({ key, record }: OwnVolume): Promise<void> {
    if (!record.isReady && record.source?.kind === "volume") await this.#parts.snapshots.dropForClone(key);
  }

  async #undo(key: string): Promise<void> {
    const { records, logger } = this.#parts;
    try {
      const volume = await records.find(key);
      if (volume?.record.isReady === false) await this.remove(volume);
    } catch (reason) {
      logger.warn("an unfinished volume stays", { path: records.pathOf(key), reason: statusOf(reason).message });
    }
  }

  /** The record goes last. */
  async remove(volume: OwnVolume): Promise<void> {
    await this.#dropTemporary(volume);
    if (volume.tenant !== null) await this.#discard(this.#parts.layout.holder(volume));
    await this.#discard(this.#parts.records.pathOf(volume.key));
  }

  async #discard(path: string): Promise<void> {
    await unless(["NOT_FOUND", "NOT_DIRECTORY"], () => this.#link.admin(adminService.treeDiscard, { path })).catch((reason: unknown) => {
      // Retention, a flag or another site protects the tree.
      const { code, text, details } = CfsError.from(reason);
      throw code === "NOT_PERMITTED" ? new CfsError("BUSY", text, { details }) : reason;
    });
  }
}
