/**
 * What each drive remembers of all drives of its node: DRIVE/drives.json, the same on every drive
 * that is in service.
 *
 *   { "format": 1, "sequence": 7, "nodeId": 32 hex, "drives": [{ "driveId": 32 hex, "path":
 *   "/srv/d1", "state": "member" | "removed", perhaps "devicePath" }], "plan": { see
 *   copy-plan.ts }, "noteHome": "/var/lib/cfs", "checksum": CRC-32 of the JSON without this field
 *   and without spaces; since 0.5.0 }
 *
 * Why: drives come and go while the server runs, and the command line of the next start knows
 * nothing of it. The table in the state says what counts; the registry says where a drive was last
 * seen, before the state can be opened. It is a hint: every drive still proves its identity. The
 * registry with the highest sequence wins; one that is damaged counts as none.
 */
import { readFile } from "node:fs/promises";
import { crc32 } from "node:zlib";
import type { Logger } from "@cfs/core";
import { CfsError, syncPath } from "@cfs/core";
import { isCopyPlan } from "../state/copy-plan.ts";
import type { CopyPlan } from "../state/copy-plan.ts";
import { mustBeInPlace } from "./in-place.ts";
import { writePrivate } from "./private-file.ts";

export const registryName = "drives.json";
const registryFormat = 1;

export interface RegisteredDrive {
  readonly driveId: string;
  /** Absolute. */
  readonly path: string;
  readonly state: "member" | "removed";
  /** Where its raw device was last seen. Only for people. */
  readonly devicePath?: string | undefined;
}

export interface DriveRegistry {
  readonly sequence: number;
  readonly nodeId: string;
  readonly drives: readonly RegisteredDrive[];
  /** Where journal and state lie. Default: the usual plan. */
  readonly plan?: CopyPlan;
  /** The home whose note says whether a boot may leave out a drive. Default: no note counts. */
  readonly noteHome?: string | undefined;
}

function checksumOf(fields: object): number {
  return crc32(JSON.stringify(fields));
}

export function registryText(registry: DriveRegistry): string {
  const fields = { format: registryFormat, ...registry };
  return `${JSON.stringify({ ...fields, checksum: checksumOf(fields) }, null, 2)}\n`;
}

/** Null when the text is no registry of this format. */
export function parseRegistry(text: string): DriveRegistry | null {
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch {
    // A hint that cannot be read is no hint.
    return null;
  }
  const { checksum, ...fields } = (value ?? {}) as Readonly<Record<string, unknown>>;
  if (checksum !== undefined && checksum !== checksumOf(fields)) return null;
  const { format, sequence, nodeId, drives, plan, noteHome } = fields;
  if (format !== registryFormat || typeof sequence !== "number" || typeof nodeId !== "string" || !Array.isArray(drives)) return null;
  if (plan !== undefined && !isCopyPlan(plan)) return null;
  const entries = drives.flatMap((entry: unknown): RegisteredDrive[] => {
    const { driveId, path, state, devicePath } = (entry ?? {}) as Readonly<Record<string, unknown>>;
    if (typeof driveId !== "string" || typeof path !== "string" || (state !== "member" && state !== "removed")) return [];
    return [{ driveId, path, state, ...(typeof devicePath === "string" && { devicePath }) }];
  });
  return { sequence, nodeId, drives: entries, ...(plan !== undefined && { plan }), ...(typeof noteHome === "string" && { noteHome }) };
}

/** The newest registry of the node that the directories hold; null when none has one. */
export async function readRegistry(paths: readonly string[], nodeId: string): Promise<DriveRegistry | null> {
  let newest: DriveRegistry | null = null;
  for (const path of paths) {
    const text = await readFile(`${path}/${registryName}`, "utf8").catch(() => null);
    const registry = text === null ? null : parseRegistry(text);
    if (registry !== null && registry.nodeId === nodeId && registry.sequence > (newest?.sequence ?? -1)) newest = registry;
  }
  return newest;
}

/**
 * Writes the registry to every directory, each atomically. A drive that rejects it is logged and
 * left: its own failure is noticed elsewhere. Returns whether all have it durably.
 */
export async function writeRegistry(paths: readonly string[], registry: DriveRegistry, logger: Logger): Promise<boolean> {
  const text = registryText(registry);
  const write = async (path: string): Promise<boolean> => {
    try {
      await mustBeInPlace({ path });
      await writePrivate(`${path}/${registryName}`, text);
      await syncPath(path);
      return true;
    } catch (reason) {
      logger.warn("the drive registry could not be written to a drive", { path, reason: CfsError.from(reason).message });
      return false;
    }
  };
  return !(await Promise.all(paths.map(write))).includes(false);
}
