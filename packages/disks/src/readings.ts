/**
 * The file by which the collector, which is root, gives the health of disks to the servers.
 *
 *     /run/cfs-disks/health.json   { "format": 1, "collectedMs": N, "readings": [Reading, …] }
 *
 * After `cfs disks ignore` it has no readings, and `"isOff": true`.
 *
 * Invariant: a reading counts only for the disk with its key, never for the heir of its name.
 */
import { chmod, mkdir, rename, writeFile } from "node:fs/promises";
import { dirname } from "node:path";
import type { Disk } from "@cfs/api";
import { at, diskOf, integerOf, jsonOrNull, listOf, plainText } from "./disk-records.ts";
import type { SmartFacts } from "./smartctl-output.ts";
import { hasSmart, textOf } from "./sysfs.ts";
import type { KernelDisk } from "./sysfs.ts";

export interface Reading extends SmartFacts {
  readonly key: string;
  /** The sectors that the disk had read and written when smartctl last answered. */
  readonly traffic: string;
  /** A smartctl that was killed, and may still wait in the kernel; 0 without one. */
  readonly stuckPid: number;
}

export interface Readings {
  readonly collectedMs: number;
  readonly readings: readonly Reading[];
  readonly isOff?: boolean;
}

export const idleText = "the disk is idle";

export const readingsPath = (root: string): string => `${root}/run/cfs-disks/health.json`;

export function readingOf(value: unknown): Reading {
  const { model, serial, firmware, health, whyUnread } = diskOf(value);
  const [key, traffic] = [plainText(at(value, "key")), plainText(at(value, "traffic"))];
  return { key, traffic, stuckPid: integerOf(at(value, "stuckPid")) ?? 0, model, serial, firmware, health, whyUnread };
}

/** Null if no collector has run since the boot. */
export async function readReadings(root: string): Promise<Readings | null> {
  const file = jsonOrNull(await textOf(readingsPath(root)));
  if (at(file, "format") !== 1) return null;
  const readings = listOf(at(file, "readings")).map(readingOf);
  return { collectedMs: integerOf(at(file, "collectedMs")) ?? 0, readings, isOff: at(file, "isOff") === true };
}

/** Readable for all, whatever the umask. */
export async function writeReadings(root: string, readings: Readings): Promise<void> {
  const path = readingsPath(root);
  const temporary = `${path}.${process.pid}`;
  if ((await mkdir(dirname(path), { recursive: true })) !== undefined) await chmod(dirname(path), 0o755);
  await writeFile(temporary, `${JSON.stringify({ format: 1, ...readings })}\n`);
  await chmod(temporary, 0o644);
  await rename(temporary, path);
}

/** `older` fills what `newer` lacks. */
export function overlay<Older extends SmartFacts>(older: Older, { model, serial, firmware, health, whyUnread }: SmartFacts): Older {
  const label = { model: model || older.model, serial: serial || older.serial, firmware: firmware || older.firmware };
  return { ...older, ...label, health: health ?? older.health, whyUnread };
}

/** smartctl knows more: the kernel shortens SATA models, and sees only a USB bridge. */
export function withReading({ key, disk }: KernelDisk, file: Readings | null): Disk {
  const reading = file?.readings.find((one) => one.key === key);
  if (reading !== undefined) return overlay(disk, reading);
  if (!hasSmart(disk)) return { ...disk, whyUnread: "this kind of disk has no SMART" };
  return { ...disk, whyUnread: file?.isOff === true ? "the health check is switched off" : "cfs-disks.service has not read it" };
}
