/**
 * Reads the output of `smartctl --json` for NVMe, SATA and SAS. Pure, and it never throws.
 *
 * Invariant: only the verdict of the disk itself is a failure. Heat is none, although smartctl
 * counts it as one: a broken fan heats all disks of a server, and a drain would heat them more.
 */
import type { Disk, DiskHealth } from "@cfs/api";
import { at, diskOf, healthOf, integerOf, jsonOrNull, listOf, plainText } from "./disk-records.ts";

export type SmartFacts = Pick<Disk, "model" | "serial" | "firmware" | "health" | "whyUnread">;
type Found = Partial<Record<keyof DiskHealth, unknown>>;

/** smartctl has no other use for this exit code. */
export const asleepCode = 3;
export const asleepText = "the disk sleeps";
const failedCheck = "its own health check has failed";
const [nvmeHeatBit, nvmeReliabilityBit] = [2, 4];
const nvmeFailures: readonly (readonly [bit: number, text: string])[] = [
  [1, "its spare blocks run out"],
  [nvmeReliabilityBit, "its reliability is degraded"],
  [8, "it has become read only"],
  [16, "its protection against power loss has failed"],
  [32, "its persistent memory is unreliable"],
];
/** Their value falls from 100. Makers use the same numbers for other things, so names decide. */
const lifeLeftNames = /^(?:Wear_Leveling_Count|Media_Wearout_Indicator|SSD_Life_Left|Percent_Lifetime_Remain)$/;
/** Under one of these names, WD and SanDisk count upwards in this attribute. */
const wearId = 230;
/** The additional sense code of warnings, and its qualifiers about temperatures. */
const scsiWarning = 0x0b;
const scsiHeatQualifiers: readonly unknown[] = [0x01, 0x0a, 0x0b, 0x0c, 0x0d];
/** It only says that new statistics are there. */
const scsiStatisticsQualifier = 0x09;
const scsiWarnings: ReadonlyMap<unknown, string> = new Map([
  [0x02, "its enclosure is degraded"],
  [0x03, "its self-test has failed"],
  [0x04, "its scan has found a bad sector"],
  [0x05, "its scan has found a bad sector"],
  [0x06, "its cache no longer survives a power cut"],
  [0x07, "the power for its cache is degraded"],
  [0x08, "it expects a loss of power"],
]);

const hasFailed = (output: unknown): boolean => at(output, "smart_status", "passed") === false;

function ofNvme(output: unknown): Found {
  const log = at(output, "nvme_smart_health_information_log");
  const bits = integerOf(at(log, "critical_warning") ?? at(output, "smart_status", "nvme", "value"), 255) ?? 0;
  // Many disks doubt their reliability as soon as their rated endurance is used up.
  const isOnlyWorn = (integerOf(at(log, "percentage_used")) ?? 0) >= 100 && at(log, "media_errors") === 0;
  const failureBits = bits & ~nvmeHeatBit & ~(isOnlyWorn ? nvmeReliabilityBit : 0);
  const texts = nvmeFailures.flatMap(([bit, text]) => ((failureBits & bit) === 0 ? [] : text));
  return {
    failure: texts.join(", and ") || (hasFailed(output) && (bits === 0 || failureBits !== 0) ? failedCheck : ""),
    isHot: (bits & nvmeHeatBit) !== 0,
    wearPercent: at(log, "percentage_used"),
    mediaErrors: at(log, "media_errors"),
  };
}

function wearOf(row: unknown): number | undefined {
  const value = integerOf(at(row, "value"), 100);
  if (value === undefined) return undefined;
  if (at(row, "id") !== wearId) return 100 - value;
  // Some models keep the value at 100, or let it fall. All have the percentage in this raw byte.
  const raw = integerOf(at(row, "raw", "value"));
  return raw === undefined ? undefined : Math.floor(raw / 256) % 256;
}

function ofAta(output: unknown): Found {
  const table = listOf(at(output, "ata_smart_attributes", "table"));
  const nameOf = (row: unknown): string => plainText(at(row, "name"));
  const named = (pattern: RegExp): unknown => table.find((row) => pattern.test(nameOf(row)));
  // The raw number can pack several counters. Its text begins with the one that is meant.
  const count = (pattern: RegExp): number => Number.parseInt(plainText(at(named(pattern), "raw", "string")));
  const crossed = table.filter((row) => at(row, "when_failed") === "now");
  const { heat = [], other = [] } = Object.groupBy(crossed, (row) => (nameOf(row).includes("Temperature") ? "heat" : "other"));
  const isPrefailure = (row: unknown): boolean => at(row, "flags", "prefailure") === true;
  const texts = other.filter(isPrefailure).map((row) => `${nameOf(row)} has reached its threshold`);
  const statistics = listOf(at(output, "ata_device_statistics", "pages")).flatMap((page) => listOf(at(page, "table")));
  const endurance = statistics.find((row) => nameOf(row) === "Percentage Used Endurance Indicator");
  return {
    failure: texts.join(", and ") || (hasFailed(output) && !heat.some(isPrefailure) ? failedCheck : ""),
    isHot: heat.length > 0,
    wearPercent: at(endurance, "value") ?? wearOf(named(lifeLeftNames)),
    mediaErrors: count(/^(?:Reported_Uncorrect|Uncorrectable_Error_Cnt|Offline_Uncorrectable)$/),
    reallocatedSectors: count(/^(?:Reallocated_Sector_Ct|Reallocate_NAND_Blk_Cnt|Retired_Block_Count)$/),
    pendingSectors: count(/^(?:Current_Pending_Sector|Pending_Sector_Count)$/),
    linkErrors: count(/CRC_Error/),
  };
}

function ofScsi(output: unknown): Found {
  const sense = at(output, "smart_status", "scsi");
  const isWarning = at(sense, "asc") === scsiWarning;
  const qualifier = integerOf(at(sense, "ascq"), 255) ?? 0;
  const isHot = isWarning && scsiHeatQualifiers.includes(qualifier);
  const isOther = isWarning && !isHot && qualifier !== scsiStatisticsQualifier;
  const counts = ["read", "write", "verify"].flatMap(
    (kind) => integerOf(at(output, "scsi_error_counter_log", kind, "total_uncorrected_errors")) ?? [],
  );
  return {
    failure: hasFailed(output) && !isWarning ? plainText(at(sense, "ie_string")) || failedCheck : "",
    isHot,
    warning: isOther ? (scsiWarnings.get(qualifier) ?? `sense code 0x0b, qualifier 0x${qualifier.toString(16)}`) : "",
    wearPercent: at(output, "scsi_percentage_used_endurance_indicator"),
    mediaErrors: counts.length === 0 ? undefined : counts.reduce((sum, count) => sum + count),
    reallocatedSectors: at(output, "scsi_grown_defect_list"),
    pendingSectors: at(output, "scsi_pending_defects", "count"),
    // smartctl prints 0 for a disk without a sensor.
    ...(at(output, "temperature", "current") === 0 && { temperatureCelsius: undefined }),
  };
}

function whyNoVerdict(output: unknown): string {
  if (at(output, "smartctl") === undefined) return "smartctl has printed no JSON, which needs smartmontools 7";
  if (at(output, "smartctl", "exit_status") === asleepCode) return asleepText;
  if (at(output, "smart_support", "enabled") === false) return "SMART is switched off in the disk";
  const error = listOf(at(output, "smartctl", "messages")).find((one) => at(one, "severity") === "error");
  return plainText(at(error, "string")) || "the disk reports no health";
}

/** The exit code does not count, because smartctl also sets it for old entries in a log. */
export function parseSmartctl(text: string, measuredMs: number): SmartFacts {
  const output = jsonOrNull(text);
  const protocol = at(output, "device", "protocol");
  const hasVerdict = typeof at(output, "smart_status", "passed") === "boolean";
  const { model, serial, firmware } = diskOf({
    model: at(output, "model_name") ?? at(output, "scsi_model_name"),
    serial: at(output, "serial_number"),
    firmware: at(output, "firmware_version") ?? at(output, "scsi_revision"),
  });
  if (!hasVerdict) return { model, serial, firmware, health: null, whyUnread: whyNoVerdict(output) };
  const health = healthOf({
    measuredMs,
    temperatureCelsius: at(output, "temperature", "current"),
    powerOnHours: at(output, "power_on_time", "hours"),
    ...(protocol === "NVMe" ? ofNvme : protocol === "ATA" ? ofAta : ofScsi)(output),
  });
  return { model, serial, firmware, health, whyUnread: "" };
}
