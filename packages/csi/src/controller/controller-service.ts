/** The Controller service: checks each request, and passes it to the kind of its volume. */
import { CfsError } from "@cfs/core";
import type * as csi from "../messages.ts";
import type { ControllerService, Handler } from "../services.ts";
import { quoted, refusal, required, statusOf } from "../status.ts";
import { blockPrefix, parseVolumeId, readVolumeId } from "../volume-id.ts";
import type { VolumeId } from "../volume-id.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { checkedKey } from "./names.ts";
import { accessOf, checkedRange, kindOf, mustBeKind, ownParameters, settingsFrom } from "./requests.ts";
import { conflict, missing } from "./volume-kind.ts";
import type { VolumeKind } from "./volume-kind.ts";
import type { Source } from "./volume-records.ts";

export interface ControllerParts {
  readonly link: ClusterLink;
  readonly root: string;
  readonly kinds: Readonly<Record<VolumeId["kind"], VolumeKind>>;
}

const announced: readonly csi.ControllerRpcType[] = [
  "CREATE_DELETE_VOLUME",
  "PUBLISH_UNPUBLISH_VOLUME",
  "LIST_VOLUMES",
  "GET_CAPACITY",
  "CREATE_DELETE_SNAPSHOT",
  "LIST_SNAPSHOTS",
  "CLONE_VOLUME",
  "EXPAND_VOLUME",
  "VOLUME_CONDITION",
  "GET_VOLUME",
  "SINGLE_NODE_MULTI_WRITER",
];
const pageEntriesMax = 1000;
const tokenPrefix = "after:";

const kindOfSnapshot = (id: string): VolumeId["kind"] => (id.startsWith(blockPrefix) ? "block" : "directory");

async function sourceOf(
  { kinds }: ControllerParts,
  content: csi.VolumeContentSource | null,
  kind: VolumeId["kind"],
): Promise<Source | null> {
  if (content === null) return null;
  if (content.snapshot !== null) {
    const id = required(content.snapshot.snapshotId, "snapshot id");
    const actual = kindOfSnapshot(id);
    if (actual !== kind && (await kinds[actual].findSnapshot(id)) !== null) mustBeKind(actual, kind, `the snapshot ${id}`);
    return { kind: "snapshot", id };
  }
  const id = required(content.volume, "snapshot or volume in its source").volumeId;
  mustBeKind(parseVolumeId(id).kind, kind, `the volume ${id}`);
  return { kind: "volume", id };
}

/** A token names the last id of its page, so it stays valid when that entry is deleted. */
async function pageOf<Entry>(
  { maxEntries, startingToken }: csi.ListVolumesRequest,
  lists: (after: string) => readonly AsyncIterable<Entry>[],
  idOf: (entry: Entry) => string,
): Promise<{ entries: Entry[]; nextToken: string }> {
  if (maxEntries < 0) throw refusal("INVALID", "the number of entries is negative", "use 0 for any number");
  if (startingToken !== "" && !startingToken.startsWith(tokenPrefix))
    throw refusal("AGAIN", `${quoted(startingToken)} is no token of this driver`, "begin the list again");
  const entries: Entry[] = [];
  for (const list of lists(startingToken.slice(tokenPrefix.length)))
    for await (const entry of list) {
      if (entries.length === Math.min(maxEntries || Infinity, pageEntriesMax))
        return { entries, nextToken: tokenPrefix + idOf(entries.at(-1) as Entry) };
      entries.push(entry);
    }
  return { entries, nextToken: "" };
}

async function existing({ kinds }: ControllerParts, id: string): Promise<csi.VolumeEntry> {
  const entry = await kinds[parseVolumeId(id).kind].find(id);
  if (entry === null) throw missing("volume", id);
  return entry;
}

function volumeCalls(
  parts: ControllerParts,
): Pick<ControllerService, "createVolume" | "deleteVolume" | `controller${"Expand" | "Get"}Volume`> {
  const { kinds } = parts;
  return {
    async createVolume({ name, capacityRange, volumeCapabilities, parameters, volumeContentSource, mutableParameters }, { signal }) {
      const [key, kind] = [checkedKey(name), kindOf(volumeCapabilities)];
      if (Object.keys(mutableParameters).length > 0)
        throw refusal("INVALID", "the driver has no mutable parameters", "remove the VolumeAttributesClass from the claim");
      const [range, settings] = [checkedRange(capacityRange), settingsFrom(parameters)];
      const source = await sourceOf(parts, volumeContentSource, kind);
      if (await kinds[kind === "block" ? "directory" : "block"].hasKey(key)) throw conflict("volume", key, "another volumeMode");
      return { volume: await kinds[kind].create({ name, key, range, settings, source }, signal) };
    },
    async deleteVolume({ volumeId }) {
      const id = readVolumeId(required(volumeId, "volume id"));
      if (id !== null) await kinds[id.kind].delete(volumeId);
      return {};
    },
    async controllerExpandVolume({ volumeId, capacityRange }) {
      const range = checkedRange(required(capacityRange, "capacity range"));
      const { kind } = parseVolumeId(volumeId);
      return { capacityBytes: await kinds[kind].expand(volumeId, range), nodeExpansionRequired: kind === "block" };
    },
    controllerGetVolume: ({ volumeId }) => existing(parts, volumeId),
  };
}

function nodeCalls(parts: ControllerParts): Pick<ControllerService, `controller${"Publish" | "Unpublish"}Volume`> {
  const { kinds } = parts;
  return {
    async controllerPublishVolume({ volumeId, nodeId, volumeCapability, readonly }) {
      required(nodeId, "node id");
      const access = accessOf(required(volumeCapability, "volume capability"));
      await existing(parts, volumeId);
      mustBeKind(parseVolumeId(volumeId).kind, access.kind, `the volume ${volumeId}`);
      // A node has no session before its first volume, so any id may be that of a node.
      return { publishContext: await kinds[access.kind].attach(volumeId, nodeId, readonly || access.isReadOnly) };
    },
    async controllerUnpublishVolume({ volumeId, nodeId }) {
      const id = readVolumeId(required(volumeId, "volume id"));
      if (id !== null) await kinds[id.kind].detach(volumeId, nodeId);
      return {};
    },
  };
}

function snapshotCalls({ kinds }: ControllerParts): Pick<ControllerService, "createSnapshot" | "deleteSnapshot" | "listSnapshots"> {
  // The ids of block volumes sort before the others.
  const all = [kinds.block, kinds.directory];
  return {
    async createSnapshot({ name, sourceVolumeId, parameters }) {
      const [key, { kind }] = [checkedKey(name), parseVolumeId(sourceVolumeId)];
      const [unknown] = ownParameters(parameters)[0] ?? [];
      if (unknown !== undefined)
        throw refusal("INVALID", `a snapshot has no parameter ${quoted(unknown)}`, "remove it from the VolumeSnapshotClass");
      for (const one of all) {
        const snapshot = await one.findSnapshot(one.snapshotIdOf(key));
        if (snapshot?.sourceVolumeId === sourceVolumeId) return { snapshot };
        if (snapshot !== null) throw conflict("snapshot", key, `the source ${snapshot.sourceVolumeId}`);
      }
      return { snapshot: await kinds[kind].createSnapshot(key, sourceVolumeId) };
    },
    async deleteSnapshot({ snapshotId }) {
      await kinds[kindOfSnapshot(required(snapshotId, "snapshot id"))].deleteSnapshot(snapshotId);
      return {};
    },
    async listSnapshots(request) {
      const { snapshotId, sourceVolumeId } = request;
      if (snapshotId !== "") {
        const snapshot = await kinds[kindOfSnapshot(snapshotId)].findSnapshot(snapshotId);
        const isWanted = snapshot !== null && (sourceVolumeId === "" || sourceVolumeId === snapshot.sourceVolumeId);
        return { entries: isWanted ? [{ snapshot }] : [], nextToken: "" };
      }
      const lists = (after: string): AsyncIterable<csi.Snapshot>[] => all.map((one) => one.snapshotsAfter(after, sourceVolumeId));
      const { entries, nextToken } = await pageOf(request, lists, (snapshot) => snapshot.snapshotId);
      return { entries: entries.map((snapshot) => ({ snapshot })), nextToken };
    },
  };
}

function questions(parts: ControllerParts): Pick<ControllerService, "validateVolumeCapabilities" | "listVolumes" | "getCapacity"> {
  const { kinds, link, root } = parts;
  return {
    async validateVolumeCapabilities({ volumeId, volumeCapabilities, parameters, volumeContext }) {
      required(volumeCapabilities, "volume capabilities");
      await existing(parts, volumeId);
      try {
        mustBeKind(parseVolumeId(volumeId).kind, kindOf(volumeCapabilities), `the volume ${volumeId}`);
      } catch (reason) {
        if (CfsError.from(reason).code !== "NOT_SUPPORTED") throw reason;
        return { confirmed: null, message: statusOf(reason).message };
      }
      settingsFrom(parameters);
      // The caller compares what is confirmed with what it has asked, and parameters are not.
      return { confirmed: { volumeCapabilities, volumeContext, parameters: {} }, message: "" };
    },
    listVolumes: (request) =>
      pageOf(
        request,
        (after) => [kinds.directory.after(after), kinds.block.after(after)],
        ({ volume }) => volume?.volumeId ?? "",
      ),
    async getCapacity({ parameters }) {
      settingsFrom(parameters);
      const { blocksAvailable, blockSizeBytes } = await link.connected.vfs.statistics((await link.find(root)) ?? undefined);
      return { availableCapacity: blocksAvailable * blockSizeBytes };
    },
  };
}

export function controllerService(parts: ControllerParts): ControllerService {
  const calls = { ...volumeCalls(parts), ...nodeCalls(parts), ...snapshotCalls(parts), ...questions(parts) };
  const guarded = Object.entries(calls as Record<string, Handler<never, object>>).map(([name, handler]) => [
    name,
    ((request, call) => {
      parts.link.mustBeUp();
      return handler(request, call);
    }) satisfies Handler<never, object>,
  ]);
  return {
    ...(Object.fromEntries(guarded) as typeof calls),
    controllerGetCapabilities: async () => ({ capabilities: announced.map((type) => ({ rpc: { type } })) }),
  };
}
