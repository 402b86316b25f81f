/** Checks what a claim and its StorageClass ask for, before anything is made. */
import { formatBytes, parseSettings, patchedSettings, policyNames, policyTable, settingNamed, settingText, UsageError } from "@cfs/core";
import type { SettingsPatch } from "@cfs/core";
import type { CapacityRange, Mode, VolumeCapability } from "../generated/messages.ts";
import { quoted, refusal, required } from "../status.ts";
import { checkedImageSize, imageUnitBytes } from "./images.ts";
import type { Kind, Place } from "./layout.ts";
import type { Source } from "./volume-records.ts";

type Strings = Readonly<Record<string, string>>;

/** A checked CreateVolume. */
export interface Wish extends Place {
  readonly name: string;
  readonly kind: Kind;
  readonly range: CapacityRange;
  readonly settings: readonly string[];
  readonly source: Source | null;
}

const defaultSizeBytes = 2 ** 30;
const parametersMax = 64;
const parameterLengthMax = 200;
/** The sidecars add such keys, and nothing here depends on them. */
const reservedPrefix = "csi.storage.k8s.io/";

/** A call sees what the calls of all other mounts did, so images too can have many writers. */
const modes: readonly Mode[] = [
  "SINGLE_NODE_WRITER",
  "SINGLE_NODE_SINGLE_WRITER",
  "SINGLE_NODE_MULTI_WRITER",
  "SINGLE_NODE_READER_ONLY",
  "MULTI_NODE_READER_ONLY",
  "MULTI_NODE_SINGLE_WRITER",
  "MULTI_NODE_MULTI_WRITER",
];

/** INVALID for a malformed capability, and NOT_SUPPORTED for one that no volume has. */
function kindOfOne({ block, mount, accessMode }: VolumeCapability): Kind {
  if ((block === null) === (mount === null)) throw refusal("INVALID", "a capability is not either block or mount", "set one of the two");
  const { mode } = required(accessMode, "access mode");
  if (!modes.includes(mode)) throw refusal("NOT_SUPPORTED", `the access mode ${mode} is not known`, "use one of CSI 1.11");
  if (mount !== null && mount.fsType !== "" && mount.fsType !== "cfs")
    throw refusal("NOT_SUPPORTED", `a volume of cfs cannot have the type ${quoted(mount.fsType)}`, "leave fsType out");
  return block === null ? "directory" : "block";
}

export function kindOf(capabilities: readonly VolumeCapability[]): Kind {
  const kinds = new Set(required(capabilities, "volume capabilities").map(kindOfOne));
  if (kinds.size > 1) throw refusal("NOT_SUPPORTED", "a volume cannot be both a block device and a file system", "ask for one of the two");
  return kinds.has("block") ? "block" : "directory";
}

export function mustBeKind(actual: Kind, wanted: Kind, what: string): void {
  const mode = actual === "block" ? "Block" : "Filesystem";
  if (actual !== wanted) throw refusal("NOT_SUPPORTED", `${what} has the volumeMode ${mode}`, "use that mode in the claim");
}

export function checkedRange(range: CapacityRange | null): CapacityRange {
  const { requiredBytes, limitBytes } = range ?? { requiredBytes: 0, limitBytes: 0 };
  if (requiredBytes < 0 || limitBytes < 0) throw refusal("INVALID", "a size is negative", "ask for a size above 0");
  if (!Number.isSafeInteger(requiredBytes)) throw refusal("RANGE", `a volume cannot have ${requiredBytes} bytes`, "ask for less than 8Pi");
  if (limitBytes > 0 && limitBytes < requiredBytes)
    throw refusal("INVALID", "the limit of the size is below the request", "raise the limit");
  return { requiredBytes, limitBytes };
}

export function isInRange(sizeBytes: number, { requiredBytes, limitBytes }: CapacityRange): boolean {
  return sizeBytes >= requiredBytes && (limitBytes === 0 || sizeBytes <= limitBytes);
}

/** `leastBytes`: the size of the source or of the volume so far; 0 if there is none. */
export function sizeFor(range: CapacityRange, leastBytes: number, kind: Kind): number {
  const unitBytes = kind === "block" ? imageUnitBytes : 1;
  const freeBytes = Math.floor(Math.min(defaultSizeBytes, range.limitBytes || Infinity) / unitBytes) * unitBytes || unitBytes;
  const sizeBytes = Math.ceil((Math.max(range.requiredBytes, leastBytes) || freeBytes) / unitBytes) * unitBytes;
  if (isInRange(sizeBytes, range)) return kind === "block" ? checkedImageSize(sizeBytes) : sizeBytes;
  throw refusal(
    "RANGE",
    `the volume needs ${formatBytes(sizeBytes)}, and the limit is ${formatBytes(range.limitBytes)}`,
    "raise the limit",
  );
}

export function ownParameters(parameters: Strings): [string, string][] {
  return Object.entries(parameters).filter(([name]) => !name.startsWith(reservedPrefix));
}

function patchOf(parameters: Strings): SettingsPatch {
  const own = ownParameters(parameters).filter(([name]) => name !== "tenant");
  if (own.length > parametersMax || own.some(([name, value]) => name.length + value.length > parameterLengthMax))
    throw new UsageError(`the limit is ${parametersMax} parameters of ${parameterLengthMax} characters each`);
  return parseSettings(own.map(([name, value]) => `${settingNamed(name).name}=${value}`));
}

/** The name becomes part of a path and of a command, so it must have the servers' form. */
export function tenantFrom({ tenant }: Strings): string | null {
  if (tenant === undefined || /^[a-z0-9][a-z0-9._-]{0,62}$/i.test(tenant)) return tenant ?? null;
  throw refusal("INVALID", `the tenant ${quoted(tenant)} of the StorageClass is no name`, "see: cfs admin tenant list");
}

/** The settings of a StorageClass as sorted words like trash=7d, each in its one spelling. */
export function settingsFrom(parameters: Strings): string[] {
  const wrong = (cause: string): Error =>
    refusal("INVALID", `a parameter of the StorageClass is wrong: ${cause}`, "see: cfs policy set --help");
  let patch: SettingsPatch;
  try {
    patch = patchOf(parameters);
  } catch (reason) {
    throw reason instanceof UsageError ? wrong(reason.message) : reason;
  }
  if (patch["quota.bytes"] !== undefined) throw wrong("the size of the claim sets quota.bytes");
  const given = Object.entries(patch).flatMap(([name, value]) => (value === null ? [] : { ...settingNamed(name), value }));
  for (const { policy } of given)
    for (const { name, value, off } of given) {
      const why = policyTable[policy].excludes?.[name];
      if (why !== undefined && value !== off) throw wrong(`${name} has no effect, because ${why}`);
    }
  for (const policy of policyNames) patchedSettings(policy, { "quota.bytes": Number.MAX_SAFE_INTEGER }, patch);
  return given.map((setting) => `${setting.name}=${settingText(setting, patch)}`).sort();
}

export function isCache(settings: readonly string[]): boolean {
  return settings.some((word) => word.startsWith("cache."));
}
