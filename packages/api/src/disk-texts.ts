/** The words for a disk, which the verdict, the commands and the dashboard share. Pure. */
import { counted, formatBytes, formatDuration } from "@cfs/core/format";
import type { Disk, DiskHealth } from "./generated/messages.ts";

/** The collector runs every ten minutes, so it has missed several turns. */
export const staleHealthMs = 3_600_000;
/** For so long after its last new error, a disk has a warning. */
export const growthDays = 7;
const wornPercent = 90;
const wornSectorCount = 100;
const namedDisksMax = 3;

export const collectorCommand = "systemctl status cfs-disks.timer cfs-disks.service";
/** For a collector that has stopped. */
export const collectorAdvice: string = `see: ${collectorCommand}; to do without the check, run as root: cfs disks ignore`;

export const unwatchedText = (whose: string): string =>
  `nothing has read the health of the disks of ${whose} for over an hour, so a failing disk gives no warning`;

export const isFailing = ({ health }: Disk): boolean => health !== null && health.failure !== "";

/** Signs of a fault that announce no failure yet; empty without any. */
export function warningText({ health }: Disk): string {
  if (health?.grownMs === undefined) return health?.warning === undefined ? "" : `warns: ${health.warning}`;
  const counts = errorTexts(health, ["link"]).join(" and ") || "none left";
  return `has got new errors or bad sectors within ${growthDays} days, and now counts ${counts}`;
}

/** Signs of age that announce no failure yet; empty without any. */
export function wearText({ health }: Disk): string {
  const { wearPercent = 0, pendingSectors = 0, reallocatedSectors = 0, mediaErrors = 0 } = health ?? {};
  if (pendingSectors > 0) return `cannot read ${counted(pendingSectors, "sector")}`;
  if (reallocatedSectors + mediaErrors >= wornSectorCount) return `counts ${errorTexts(health, ["link"]).join(" and ")}`;
  return wearPercent >= wornPercent ? `has used ${wearPercent} % of its endurance` : "";
}

export function conditionOf(disk: Disk): "gone" | "failing" | "degrading" | "hot" | "worn" | "ok" | "unknown" {
  if (disk.goneMs > 0) return "gone";
  if (disk.health === null) return "unknown";
  if (isFailing(disk)) return "failing";
  if (warningText(disk) !== "") return "degrading";
  return disk.health.isHot ? "hot" : wearText(disk) === "" ? "ok" : "worn";
}

/** Of several disks under a drive, those that fail or are gone; else those that warn; else all. */
export function disksToPull(disks: readonly Disk[]): readonly Disk[] {
  const bad = disks.filter((disk) => isFailing(disk) || disk.goneMs > 0);
  return [bad, disks.filter(warningText)].find(({ length }) => length > 0) ?? disks;
}

/** Of the disks of a drive that has left, the failing ones that somebody must still pull. */
export function retiredDisks(disks: readonly Disk[], drives: readonly { readonly disks?: readonly Disk[] }[]): Disk[] {
  const isInUse = ({ serial }: Disk): boolean => drives.some((drive) => drive.disks?.some((one) => one.serial === serial));
  return disks.filter((disk) => isFailing(disk) && disk.goneMs === 0 && !isInUse(disk));
}

export function diskName({ device, model, serial }: Disk): string {
  return `${model || device}${serial && `, serial ${serial}`}`;
}

/** The directory beside a raw device is small, so its successor needs a device too. */
export function replaceCommand({ driveId, device }: { readonly driveId: string; readonly device?: object | null }): string {
  return `cfs admin drive replace ${driveId.slice(0, 8)} NEWDIR${device ? " --device NEWDEVICE" : ""}`;
}

/** Ends a sentence about a drive. Empty if nothing is known that a label would show. */
export function diskSuffix(disks: readonly Disk[] = []): string {
  const names = disksToPull(disks).flatMap((disk) => (disk.model + disk.serial === "" ? [] : `disk ${diskName(disk)}`));
  if (names.length > namedDisksMax) names.push(`${names.splice(namedDisksMax).length} more`);
  return names.length === 0 ? "" : ` (${names.join(" and ")})`;
}

export function slotText({ enclosure, slot }: Disk): string {
  return slot && (enclosure === "" ? `PCI slot ${slot}` : `${slot} of enclosure ${enclosure}`);
}

/** Those that the disk reports. */
export function errorCounts(health: DiskHealth | null): (readonly [kind: string, count: number])[] {
  const { mediaErrors: media, reallocatedSectors: reallocated, pendingSectors: pending, linkErrors: link } = health ?? {};
  return Object.entries({ media, reallocated, pending, link }).flatMap(([kind, count]) =>
    count === undefined ? [] : [[kind, count] as const],
  );
}

function errorTexts(health: DiskHealth | null, without: readonly string[] = []): string[] {
  return errorCounts(health)
    .filter(([kind, count]) => count > 0 && !without.includes(kind))
    .map(([kind, count]) => counted(count, `${kind} ${kind === "media" || kind === "link" ? "error" : "sector"}`));
}

export function figureTexts({ health }: Disk): string[] {
  const { temperatureCelsius, wearPercent } = health ?? {};
  return [
    ...(temperatureCelsius === undefined ? [] : [`${temperatureCelsius} °C`]),
    ...(wearPercent === undefined ? [] : [`${wearPercent} % worn`]),
    ...errorTexts(health),
  ];
}

export function readingAge({ health }: Disk, nowMs: number): string {
  return health === null ? "never" : `${formatDuration(Math.max(1, Math.round((nowMs - health.measuredMs) / 1000)))} ago`;
}

/** All that helps to find the disk, without the rows that are not known. */
export function diskRows(disk: Disk, nowMs: number): (readonly [name: string, text: string])[] {
  const { model, serial, firmware, sizeBytes, device, port, goneMs, health, whyUnread } = disk;
  const hours = health?.powerOnHours === undefined ? [] : [`${counted(health.powerOnHours, "hour")} in use`];
  return Object.entries({
    serial,
    model: [model, formatBytes(sizeBytes), firmware && `firmware ${firmware}`].filter(Boolean).join(", "),
    slot: slotText(disk),
    port,
    device: goneMs > 0 ? `was ${device}; another disk may have that name now` : device,
    health: [conditionOf(disk), health?.failure || warningText(disk)].filter(Boolean).join(": "),
    values: [...figureTexts(disk), ...hours].join(", "),
    read: [readingAge(disk, nowMs), whyUnread].filter(Boolean).join("; "),
  }).filter(([, text]) => text !== "");
}
