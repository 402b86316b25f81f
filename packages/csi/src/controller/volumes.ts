/**
 * The volumes of a controller: directories with a quota, and directories with the image of a disk.
 * Any other directory or regular file is a static volume, which it neither deletes nor grows.
 *
 * Invariant: each change may be repeated, also after a kill.
 */
import { formatBytes, unless } from "@cfs/core";
import type { CapacityRange, Snapshot, Volume, VolumeEntry } from "../generated/messages.ts";
import { refusal } from "../status.ts";
import { parseVolumeId } from "../volume-id.ts";
import { Creations } from "./creations.ts";
import { conflict, contentSourceOf, entryOf, foreign, missing } from "./replies.ts";
import { isInRange, sizeFor } from "./requests.ts";
import type { Wish } from "./requests.ts";
import { toSnapshot, VolumeMaker } from "./volume-maker.ts";
import type { VolumeParts } from "./volume-maker.ts";
import type { OwnVolume, VolumeRecord } from "./volume-records.ts";

/** A write that does not fit is refused whole, so a full volume still shows a little free space. */
const restBytes = 2 * 2 ** 20;
const restShareMax = 0.05;

function mustMatch({ key, kind, tenant, range, settings, source }: Wish, record: VolumeRecord): void {
  if (kind !== record.kind) throw conflict("volume", key, "another volumeMode");
  if (!isInRange(record.sizeBytes, range)) throw conflict("volume", key, `a size of ${formatBytes(record.sizeBytes)}`);
  if (tenant !== record.tenant || settings.join() !== record.settings.join()) throw conflict("volume", key, "other parameters");
  if (source?.kind !== record.source?.kind || source?.id !== record.source?.id) throw conflict("volume", key, "another source");
}

export class Volumes {
  readonly #parts: VolumeParts;
  readonly #maker: VolumeMaker;
  readonly #creations = new Creations();

  constructor(parts: VolumeParts) {
    this.#parts = parts;
    this.#maker = new VolumeMaker(parts);
  }

  async create(wish: Wish, signal: AbortSignal): Promise<Volume> {
    const { records } = this.#parts;
    const old = await records.find(wish.key);
    if (old !== null) mustMatch(wish, old.record);
    await this.#creations.join(wish.key, signal, (stop) => this.#maker.make(wish, stop));
    // The creation may have been that of an earlier call.
    const volume = await records.find(wish.key);
    if (volume?.record.isReady !== true) throw refusal("AGAIN", `the volume ${wish.key} was deleted meanwhile`, "try again");
    mustMatch(wish, volume.record);
    return this.#describe(volume);
  }

  async delete(id: string): Promise<void> {
    const { link, layout, records } = this.#parts;
    const parsed = parseVolumeId(id);
    const place = layout.placeAt(parsed.path);
    if (place !== null && layout.id(place, parsed.kind) === id) await this.#creations.stop(place.key);
    const volume = await records.withId(id);
    if (volume !== null) await this.#maker.remove(volume);
    else if (await link.has(parsed)) throw foreign(id, "delete");
  }

  /** Resolves with the new size. */
  async expand(id: string, range: CapacityRange): Promise<number> {
    const { link, records } = this.#parts;
    const volume = await records.withId(id);
    if (volume === null && (await link.has(parseVolumeId(id)))) throw foreign(id, "expand");
    if (volume?.record.isReady !== true) throw missing("volume", id);
    const { record } = volume;
    const wantedBytes = sizeFor(range, record.sizeBytes, record.kind);
    if (wantedBytes === record.sizeBytes) return wantedBytes;
    const sizeBytes = await this.#maker.setSize(volume, wantedBytes, range);
    await records.save({ ...volume, record: { ...record, sizeBytes } });
    return sizeBytes;
  }

  async snapshot(key: string, volumeId: string): Promise<Snapshot> {
    const { snapshots } = this.#parts;
    const old = await snapshots.find(snapshots.idOf(key));
    const info = old ?? (await snapshots.create(snapshots.idOf(key), (await toSnapshot(this.#parts, volumeId)).path));
    const snapshot = await snapshots.describe(info);
    if (old === null || snapshot.sourceVolumeId === volumeId) return snapshot;
    throw conflict("snapshot", key, `the source ${snapshot.sourceVolumeId}`);
  }

  #describe(volume: OwnVolume): Volume {
    const { kind, sizeBytes, source } = volume.record;
    return { volumeId: this.#parts.layout.id(volume, kind), capacityBytes: sizeBytes, contentSource: contentSourceOf(source) };
  }

  /** Empty for a healthy volume. */
  async #problemOf({ volumeId, capacityBytes }: Volume): Promise<string> {
    const { link, layout } = this.#parts;
    const { kind, path } = parseVolumeId(volumeId);
    const image = kind === "block" ? await link.file(path) : null;
    const ino = kind === "block" ? (image?.ino ?? null) : await link.find(path);
    const space = ino === null ? null : await unless(["STALE_HANDLE"], () => link.connected.vfs.statistics(ino));
    if (space === null) return `its ${kind === "block" ? "image" : "directory"} was moved or deleted outside of Kubernetes`;
    if (image !== null && image.sizeBytes < capacityBytes) return "its image was cut short outside of Kubernetes";
    const restBlocks = Math.min(restBytes / space.blockSizeBytes, space.blocks * restShareMax);
    if (space.blocksFree <= restBlocks && image !== null) return "the space around its image is full; see: cfs admin quota list";
    if (space.blocksFree <= restBlocks)
      return `${layout.tenantAt(path) === null ? "it" : "it or its tenant"} is full; delete files, or ask for a larger size`;
    if (space.blocksAvailable <= restBlocks) return "the drives of cfs are full; see: cfs admin status";
    return space.filesFree === 0 && image === null ? "it has as many files as its quota allows; delete some" : "";
  }

  async #entryOf(volume: Volume): Promise<VolumeEntry> {
    return entryOf(volume, await this.#problemOf(volume));
  }

  /** The size of a static directory is not known. */
  async find(id: string): Promise<VolumeEntry | null> {
    const { link, records } = this.#parts;
    const [volume, parsed] = [await records.withId(id), parseVolumeId(id)];
    if (volume !== null) return volume.record.isReady ? this.#entryOf(this.#describe(volume)) : null;
    if (!(await link.has(parsed))) return null;
    const capacityBytes = (await link.file(parsed.path))?.sizeBytes ?? 0;
    return this.#entryOf({ volumeId: id, capacityBytes, contentSource: null });
  }

  /** Those that the controller has made, from behind the one with this id. */
  async *after(id: string): AsyncGenerator<VolumeEntry, void> {
    for await (const volume of this.#parts.records.after(id)) if (volume.record.isReady) yield await this.#entryOf(this.#describe(volume));
  }

  close(): Promise<void> {
    return this.#creations.close();
  }
}
