/** The Controller service: checks each request, and passes it to the part that does the work. */
import { CfsError } from "@cfs/core";
import type * as csi from "../generated/messages.ts";
import type { ControllerService, Handler } from "../services.ts";
import { quoted, refusal, required, statusOf } from "../status.ts";
import { parseVolumeId, readVolumeId } from "../volume-id.ts";
import { writerMark } from "../writer-mark.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { mustSuitImage } from "./images.ts";
import type { Layout } from "./layout.ts";
import { checkedKey } from "./names.ts";
import type { NodeSessions } from "./node-sessions.ts";
import { missing } from "./replies.ts";
import { checkedRange, kindOf, mustBeKind, ownParameters, settingsFrom, tenantFrom } from "./requests.ts";
import { tenantDirectory } from "./tenants.ts";
import type { TreeSnapshots } from "./tree-snapshots.ts";
import type { Source } from "./volume-records.ts";
import type { Volumes } from "./volumes.ts";

export interface ControllerParts {
  readonly link: ClusterLink;
  readonly layout: Layout;
  readonly volumes: Volumes;
  readonly snapshots: TreeSnapshots;
  readonly sessions: NodeSessions;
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

function sourceOf(content: csi.VolumeContentSource | null): Source | null {
  if (content === null) return null;
  if (content.snapshot !== null) return { kind: "snapshot", id: required(content.snapshot.snapshotId, "snapshot id") };
  return { kind: "volume", id: required(content.volume, "snapshot or volume in its source").volumeId };
}

/** A token names the last id of its page, so it stays valid when that entry is deleted. */
async function pageOf<Entry>(
  { maxEntries, startingToken }: csi.ListVolumesRequest,
  list: (after: string) => AsyncIterable<Entry>,
  idOf: (entry: Entry) => string,
): Promise<{ entries: Entry[]; nextToken: string }> {
  if (maxEntries < 0) throw refusal("INVALID", "the number of entries is negative", "use 0 for any number");
  if (startingToken !== "" && !startingToken.startsWith(tokenPrefix))
    throw refusal("AGAIN", `${quoted(startingToken)} is no token of this driver`, "begin the list again");
  const entries: Entry[] = [];
  for await (const entry of list(startingToken.slice(tokenPrefix.length))) {
    if (entries.length === Math.min(maxEntries || Infinity, pageEntriesMax))
      return { entries, nextToken: tokenPrefix + idOf(entries.at(-1) as Entry) };
    entries.push(entry);
  }
  return { entries, nextToken: "" };
}

async function existing({ volumes }: ControllerParts, id: string): Promise<csi.VolumeEntry> {
  const entry = await volumes.find(id);
  if (entry === null) throw missing("volume", id);
  return entry;
}

function volumeCalls(
  parts: ControllerParts,
): Pick<ControllerService, "createVolume" | "deleteVolume" | `controller${"Expand" | "Get"}Volume`> {
  const { volumes } = parts;
  return {
    async createVolume({ name, capacityRange, volumeCapabilities, parameters, volumeContentSource, mutableParameters }, { signal }) {
      const [key, kind] = [checkedKey(name), kindOf(volumeCapabilities)];
      if (Object.keys(mutableParameters).length > 0)
        throw refusal("INVALID", "the driver has no mutable parameters", "remove the VolumeAttributesClass from the claim");
      const [range, tenant, settings] = [checkedRange(capacityRange), tenantFrom(parameters), settingsFrom(parameters)];
      if (kind === "block") mustSuitImage(settings);
      return { volume: await volumes.create({ name, key, kind, tenant, range, settings, source: sourceOf(volumeContentSource) }, signal) };
    },
    async deleteVolume({ volumeId }) {
      if (readVolumeId(required(volumeId, "volume id")) !== null) await volumes.delete(volumeId);
      return {};
    },
    async controllerExpandVolume({ volumeId, capacityRange }) {
      const range = checkedRange(required(capacityRange, "capacity range"));
      const { kind } = parseVolumeId(volumeId);
      return { capacityBytes: await volumes.expand(volumeId, range), nodeExpansionRequired: kind === "block" };
    },
    controllerGetVolume: ({ volumeId }) => existing(parts, volumeId),
  };
}

/** Kubernetes keeps to the access mode, until it takes a node for lost whose pods still run. */
function nodeCalls(parts: ControllerParts): Pick<ControllerService, `controller${"Publish" | "Unpublish"}Volume`> {
  const { link, sessions } = parts;
  return {
    async controllerPublishVolume({ volumeId, nodeId, volumeCapability }) {
      required(nodeId, "node id");
      const [kind, id] = [kindOf([required(volumeCapability, "volume capability")]), parseVolumeId(volumeId)];
      await existing(parts, volumeId);
      mustBeKind(id.kind, kind, `the volume ${volumeId}`);
      if (!(await link.has(id))) throw refusal("NOT_FOUND", `${id.path} is gone`, "restore it from a snapshot");
      await sessions.mustKnow(nodeId);
      if (volumeCapability?.accessMode?.mode.startsWith("SINGLE_NODE") === true) {
        // Somebody may have deleted the last attachment without a detach.
        const { path, prefix, name } = writerMark(id.path, nodeId);
        await sessions.fence("", await link.attributesOf(path, (one) => one !== name && one.startsWith(prefix)));
      }
      return { publishContext: {} };
    },
    async controllerUnpublishVolume({ volumeId, nodeId }) {
      const id = readVolumeId(required(volumeId, "volume id"));
      if (id === null) return {};
      const { path, name } = writerMark(id.path, nodeId);
      await sessions.fence(nodeId, await link.attributesOf(path, (one) => one === name));
      return {};
    },
  };
}

function snapshotCalls(parts: ControllerParts): Pick<ControllerService, "createSnapshot" | "deleteSnapshot" | "listSnapshots"> {
  const { volumes, snapshots } = parts;
  return {
    async createSnapshot({ name, sourceVolumeId, parameters }) {
      const key = checkedKey(name);
      const [unknown] = ownParameters(parameters)[0] ?? [];
      if (unknown !== undefined)
        throw refusal("INVALID", `a snapshot has no parameter ${quoted(unknown)}`, "remove it from the VolumeSnapshotClass");
      return { snapshot: await volumes.snapshot(key, required(sourceVolumeId, "volume id")) };
    },
    async deleteSnapshot({ snapshotId }) {
      await snapshots.delete(required(snapshotId, "snapshot id"));
      return {};
    },
    async listSnapshots(request) {
      const { snapshotId, sourceVolumeId } = request;
      if (snapshotId !== "") {
        const info = await snapshots.find(snapshotId);
        const snapshot = info && (await snapshots.describe(info));
        const isWanted = snapshot !== null && (sourceVolumeId === "" || sourceVolumeId === snapshot.sourceVolumeId);
        return { entries: isWanted ? [{ snapshot }] : [], nextToken: "" };
      }
      const list = (after: string): AsyncIterable<csi.Snapshot> => snapshots.after(after, sourceVolumeId);
      const { entries, nextToken } = await pageOf(request, list, (snapshot) => snapshot.snapshotId);
      return { entries: entries.map((snapshot) => ({ snapshot })), nextToken };
    },
  };
}

function questions(parts: ControllerParts): Pick<ControllerService, "validateVolumeCapabilities" | "listVolumes" | "getCapacity"> {
  const { volumes, link, layout } = parts;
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
        (after) => volumes.after(after),
        ({ volume }) => volume?.volumeId ?? "",
      ),
    async getCapacity({ parameters }) {
      settingsFrom(parameters);
      const tenant = tenantFrom(parameters);
      const ino = tenant === null ? await link.find(layout.root) : await tenantDirectory(link, layout, tenant);
      const { blocksAvailable, blockSizeBytes } = await link.connected.vfs.statistics(ino ?? undefined);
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
