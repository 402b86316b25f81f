/**
 * Block volumes: those of `cfs volume`, whose records and locks make each step safe to repeat.
 *
 *     PREFIX KEY      a volume
 *     PREFIX s.KEY    a snapshot. It is a clone that is never attached, so it outlives its volume.
 *
 * Invariant: only names with the prefix of this controller are deleted.
 */
import { formatBytes, gatewayFolders } from "@cfs/core";
import { blockBytes } from "@cfs/volumes";
import type { VolumeInfo, Volumes } from "@cfs/volumes";
import type { CapacityRange, Snapshot, Strings, Volume, VolumeEntry } from "../messages.ts";
import { refusal } from "../status.ts";
import { blockPrefix, readVolumeId } from "../volume-id.ts";
import { unless } from "./cluster-link.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { isKey, keyOf, prefixOf } from "./names.ts";
import { isInRange, sizeFor } from "./requests.ts";
import { conflict, contentSourceOf, entryOf, foreign, missing, snapshotOf } from "./volume-kind.ts";
import type { VolumeKind, Wish } from "./volume-kind.ts";

const sizeBytesMax = 2 ** 46;
const nameOf = (id: string): string => id.slice(blockPrefix.length);
const isReady = ({ state }: VolumeInfo): boolean => state === "available" || state === "in-use";

function blockSizeFor(range: CapacityRange, leastBytes: number): number {
  const sizeBytes = sizeFor(range, leastBytes, blockBytes);
  if (sizeBytes <= sizeBytesMax) return sizeBytes;
  throw refusal("RANGE", `a block volume cannot have ${formatBytes(sizeBytes)}`, `ask for at most ${formatBytes(sizeBytesMax)}`);
}

/** The name of a node can be longer than that of a client. */
function clientOf(nodeId: string): string {
  return /^[A-Za-z0-9][A-Za-z0-9.-]{0,63}$/.test(nodeId) ? nodeId : keyOf(nodeId);
}

export class BlockVolumes implements VolumeKind {
  readonly #link: ClusterLink;
  readonly #prefix: string;
  readonly #snapshotPrefix: string;
  readonly #open: () => Promise<Volumes>;
  #opened: Promise<Volumes> | null = null;

  /** `open` makes a session and the folder of volumes, so it waits for the first block volume. */
  constructor(link: ClusterLink, root: string, open: () => Promise<Volumes>) {
    this.#link = link;
    this.#prefix = blockPrefix + prefixOf(root);
    this.#snapshotPrefix = `${this.#prefix}s.`;
    this.#open = open;
  }

  #volumes(): Promise<Volumes> {
    return (this.#opened ??= this.#open().catch((reason: unknown) => {
      this.#opened = null;
      throw reason;
    }));
  }

  async #ifAny(): Promise<Volumes | null> {
    return this.#opened === null && (await this.#link.find(`/${gatewayFolders.volumes}`)) === null ? null : this.#volumes();
  }

  async #describe(id: string): Promise<VolumeInfo | null> {
    const volumes = readVolumeId(id) === null ? null : await this.#ifAny();
    return volumes && unless(["NOT_FOUND"], () => volumes.describe(nameOf(id)));
  }

  /** A finished one, and of the kind that the caller means. */
  async #ready(kind: "volume" | "snapshot", id: string): Promise<VolumeInfo | null> {
    const info = id.startsWith(this.#snapshotPrefix) === (kind === "snapshot") ? await this.#describe(id) : null;
    return info !== null && isReady(info) ? info : null;
  }

  async #existing(kind: "volume" | "snapshot", id: string): Promise<VolumeInfo> {
    const info = await this.#ready(kind, id);
    if (info === null) throw missing(kind, id);
    return info;
  }

  async hasKey(key: string): Promise<boolean> {
    return (await this.#describe(this.#prefix + key)) !== null;
  }

  async create({ key, range, settings, source }: Wish): Promise<Volume> {
    if (settings.length > 0)
      throw refusal("INVALID", `a block volume takes no settings, such as ${settings[0]}`, "use a StorageClass without parameters");
    const [volumes, name] = [await this.#volumes(), nameOf(this.#prefix + key)];
    let info = await this.#ready("volume", this.#prefix + key);
    if (info === null && source !== null) {
      const from = await this.#existing(source.kind, source.id);
      // It throws before anything is made.
      blockSizeFor(range, from.sizeBytes);
      info = await volumes.clone(from.name, name);
    }
    info ??= await volumes.create(name, blockSizeFor(range, 0));
    if (info.source !== (source && nameOf(source.id))) throw conflict("volume", key, "another source");
    // A clone begins with the size of its source. One that has had a writer is complete.
    if (source !== null && info.epoch === 0 && info.sizeBytes < range.requiredBytes)
      info = await volumes.resize(name, blockSizeFor(range, 0));
    if (!isInRange(info.sizeBytes, range)) throw conflict("volume", key, `a size of ${formatBytes(info.sizeBytes)}`);
    return this.#volumeOf(info);
  }

  #volumeOf({ name, sizeBytes, source }: VolumeInfo): Volume {
    const id = blockPrefix + source;
    const from = source === null ? null : ({ kind: id.startsWith(this.#snapshotPrefix) ? "snapshot" : "volume", id } as const);
    return { volumeId: blockPrefix + name, capacityBytes: sizeBytes, contentSource: contentSourceOf(from) };
  }

  async #delete(prefix: string, id: string): Promise<void> {
    if ((await this.#describe(id)) === null) return;
    if (!id.startsWith(prefix) || !isKey(id.slice(prefix.length))) throw foreign(id, "delete");
    await unless(["NOT_FOUND"], async () => (await this.#volumes()).delete(nameOf(id)));
  }

  delete(id: string): Promise<void> {
    return this.#delete(this.#prefix, id);
  }

  async find(id: string): Promise<VolumeEntry | null> {
    const info = await this.#ready("volume", id);
    return info && entryOf(this.#volumeOf(info), "");
  }

  async expand(id: string, range: CapacityRange): Promise<number> {
    const { name, sizeBytes } = await this.#existing("volume", id);
    return (await (await this.#volumes()).resize(name, blockSizeFor(range, sizeBytes))).sizeBytes;
  }

  async *#after(prefix: string, after: string): AsyncGenerator<VolumeInfo, void> {
    const names = (await (await this.#ifAny())?.catalog.parts.backend.names()) ?? [];
    for (const id of names.map((name) => blockPrefix + name).sort()) {
      const info = id > after && id.startsWith(prefix) && isKey(id.slice(prefix.length)) ? await this.#describe(id) : null;
      if (info !== null && isReady(info)) yield info;
    }
  }

  async *after(id: string): AsyncGenerator<VolumeEntry, void> {
    for await (const info of this.#after(this.#prefix, id)) yield entryOf(this.#volumeOf(info), "");
  }

  async attach(id: string, nodeId: string, isReadOnly: boolean): Promise<Strings> {
    const [{ name, attachments }, client] = [await this.#existing("volume", id), clientOf(nodeId)];
    if (attachments.some((one) => one.client === client && one.isReadOnly !== isReadOnly))
      throw refusal("EXISTS", `${id} is attached to this node with another access mode`, "stop the pods that use it there");
    return { export: (await (await this.#volumes()).attach(name, client, { isReadOnly, mayExist: true })).exportName };
  }

  /** Kubernetes asks when the node has let go or is lost, so a writer that is left is fenced. */
  async detach(id: string, nodeId: string): Promise<void> {
    const [info, client] = [await this.#ready("volume", id), nodeId === "" ? null : clientOf(nodeId)];
    const isOfOther = info?.attachments.some((one) => !one.isReadOnly && client !== null && one.client !== client);
    // Also without an attachment: a kill may have come between the record and the fence.
    if (info !== null && isOfOther === false) await (await this.#volumes()).detach(info.name, client, true);
  }

  snapshotIdOf(key: string): string {
    return this.#snapshotPrefix + key;
  }

  #snapshotOf({ name, source, sizeBytes, createdAt }: VolumeInfo): Snapshot {
    return snapshotOf(blockPrefix + name, blockPrefix + source, sizeBytes, Date.parse(createdAt));
  }

  async createSnapshot(key: string, volumeId: string): Promise<Snapshot> {
    const { name } = await this.#existing("volume", volumeId);
    return this.#snapshotOf(await (await this.#volumes()).clone(name, nameOf(this.snapshotIdOf(key))));
  }

  deleteSnapshot(id: string): Promise<void> {
    return this.#delete(this.#snapshotPrefix, id);
  }

  async findSnapshot(id: string): Promise<Snapshot | null> {
    const info = await this.#ready("snapshot", id);
    return info && this.#snapshotOf(info);
  }

  async *snapshotsAfter(id: string, volumeId: string): AsyncGenerator<Snapshot, void> {
    for await (const info of this.#after(this.#snapshotPrefix, id))
      if (volumeId === "" || blockPrefix + info.source === volumeId) yield this.#snapshotOf(info);
  }
}
