/** From the capability of a request to the flags and the group of its bind mount. */
import { bindFlags } from "@cfs/native";
import type { BindFlag, LoopAccess } from "@cfs/native";
import type { NodePublishVolumeRequest } from "../generated/messages.ts";
import { quoted, refusal, required } from "../status.ts";
import type { VolumeId } from "../volume-id.ts";

export interface PublishOptions {
  readonly kind: VolumeId["kind"];
  readonly flags: readonly BindFlag[];
  /** Null leaves the directory as it is. */
  readonly gid: number | null;
  /** Kubernetes can move a volume while the old node still writes. A lock or a mark stops it. */
  readonly access: LoopAccess;
  /** The access mode of CSI. */
  readonly mode: string;
}

/** The others of mount(8), such as noatime and sync, hold for all volumes of a node or for none. */
const effects: ReadonlyMap<string, readonly [BindFlag, boolean]> = new Map([
  ["ro", ["ro", true]],
  ["rw", ["ro", false]],
  ["nosuid", ["nosuid", true]],
  ["suid", ["nosuid", false]],
  ["nodev", ["nodev", true]],
  ["dev", ["nodev", false]],
  ["noexec", ["noexec", true]],
  ["exec", ["noexec", false]],
  ["nosymfollow", ["nosymfollow", true]],
]);
const gidMax = 0xffff_fffe;

export function publishOptions({ volumeCapability, readonly }: NodePublishVolumeRequest): PublishOptions {
  const capability = required(volumeCapability, "volume capability");
  const mode = capability.accessMode?.mode ?? "UNKNOWN";
  const isReadOnly = readonly || mode.endsWith("_READER_ONLY");
  const access = isReadOnly ? "read" : mode === "MULTI_NODE_MULTI_WRITER" ? "shared" : "exclusive";
  if (capability.block !== null) return { kind: "block", flags: isReadOnly ? ["ro"] : [], gid: null, access, mode };
  const { mountFlags, volumeMountGroup: group } = required(capability.mount, "access type");
  const flags = new Set<BindFlag>(["nosuid", "nodev"]);
  for (const word of mountFlags.flatMap((words) => words.split(","))) {
    const effect = effects.get(word);
    if (effect === undefined)
      throw refusal("INVALID", `the mount option ${quoted(word)} is not allowed`, `use only ${[...effects.keys()].join(", ")}`);
    flags[effect[1] ? "add" : "delete"](effect[0]);
  }
  if (isReadOnly) flags.add("ro");
  if (group !== "" && !(/^\d{1,10}$/.test(group) && Number(group) <= gidMax))
    throw refusal("INVALID", `${quoted(group)} is no group id`, `give fsGroup a number from 0 to ${gidMax}`);
  return {
    kind: "directory",
    access,
    mode,
    flags: bindFlags.filter((flag) => flags.has(flag)),
    gid: group === "" || flags.has("ro") ? null : Number(group),
  };
}
