/**
 * Reads the records of disks.proto from JSON that may be damaged or come from a disk's firmware.
 *
 *     DRIVE/disks.json   { "format": 1, "nodes": [NodeDisks, …] }
 *
 * Invariant: nothing here throws, and each result is within the limits of disks.proto.
 */
import type { Disk, DiskHealth, DriveDisks, NodeDisks } from "@cfs/api";

export const disksPerDriveMax = 64;
export const labelCharsMax = 64;
const pathBytesMax = 4_096;

export function jsonOrNull(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return null;
  }
}

export function at(value: unknown, ...names: readonly string[]): unknown {
  return names.reduce((one, name) => (typeof one === "object" && one !== null ? (one as Record<string, unknown>)[name] : undefined), value);
}

export const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : []);

export function integerOf(value: unknown, max: number = Number.MAX_SAFE_INTEGER, min = 0): number | undefined {
  return typeof value === "number" && Number.isInteger(value) && value >= min && value <= max ? value : undefined;
}

/** One line of printable ASCII. A semicolon would begin the advice in a line of the verdict. */
export function plainText(value: unknown, charsMax = 200): string {
  if (typeof value !== "string") return "";
  const line = value.replaceAll("\0", " ").replaceAll(/\s+/g, " ").trim();
  return line
    .slice(0, charsMax)
    .replaceAll(/[^ -~]|;/g, "?")
    .trimEnd();
}

export function healthOf(value: unknown): DiskHealth | null {
  const measuredMs = integerOf(at(value, "measuredMs"));
  if (measuredMs === undefined) return null;
  const figure = (name: keyof DiskHealth, max?: number, min?: number): Partial<DiskHealth> => {
    const number = integerOf(at(value, name), max, min);
    return number === undefined ? {} : { [name]: number };
  };
  const warning = plainText(at(value, "warning"));
  return {
    measuredMs,
    failure: plainText(at(value, "failure")),
    isHot: at(value, "isHot") === true,
    ...figure("temperatureCelsius", 200, -60),
    ...figure("wearPercent", 255),
    ...figure("powerOnHours"),
    ...figure("mediaErrors"),
    ...figure("reallocatedSectors"),
    ...figure("pendingSectors"),
    ...figure("linkErrors"),
    ...(warning !== "" && { warning }),
    ...figure("grownMs"),
  };
}

export function diskOf(value: unknown): Disk {
  const text = (name: keyof Disk, charsMax?: number): string => plainText(at(value, name), charsMax);
  return {
    device: text("device"),
    model: text("model", labelCharsMax),
    serial: text("serial", labelCharsMax),
    firmware: text("firmware", labelCharsMax),
    sizeBytes: integerOf(at(value, "sizeBytes")) ?? 0,
    kernelId: text("kernelId"),
    port: text("port"),
    enclosure: text("enclosure"),
    slot: text("slot"),
    goneMs: integerOf(at(value, "goneMs")) ?? 0,
    health: healthOf(at(value, "health")),
    whyUnread: text("whyUnread"),
  };
}

function driveOf(value: unknown): DriveDisks {
  const path = at(value, "path");
  return {
    driveId: plainText(at(value, "driveId")),
    path: typeof path === "string" && Buffer.byteLength(path) <= pathBytesMax ? path : "",
    disks: listOf(at(value, "disks")).slice(0, disksPerDriveMax).map(diskOf),
    leftMs: integerOf(at(value, "leftMs")) ?? 0,
  };
}

/** It stays the same while only temperatures, counters and times change. */
export function withoutFigures(record: NodeDisks | undefined): string {
  const factsOf = ({ serial, health }: Disk): unknown[] => [serial, health?.failure, health?.warning, health?.grownMs !== undefined];
  const drives = record?.drives.map(({ driveId, disks }) => [driveId, disks.map(factsOf)]);
  return JSON.stringify([record?.collector, drives ?? []]);
}

export function encodeNodeDisks(nodes: readonly NodeDisks[]): string {
  return `${JSON.stringify({ format: 1, nodes })}\n`;
}

export function decodeNodeDisks(text: string): NodeDisks[] {
  const file = jsonOrNull(text);
  if (at(file, "format") !== 1) return [];
  return listOf(at(file, "nodes")).flatMap((one) => {
    const [node, version] = [integerOf(at(one, "node"), 2 ** 31), integerOf(at(one, "version"), 2 ** 52)];
    if (node === undefined || version === undefined) return [];
    const collector = (["stopped", "off"] as const).find((state) => state === at(one, "collector"));
    const drives = listOf(at(one, "drives")).map(driveOf);
    return { node, version, host: plainText(at(one, "host")), drives, ...(collector && { collector }) };
  });
}
