/**
 * Joins what a server sees of the disks of a drive with what it knew. Pure.
 *
 * Invariant: a disk never gets the values of another one, and loses none by its death.
 */
import type { Disk } from "@cfs/api";
import { growthDays } from "@cfs/api/disk-texts";
import { disksPerDriveMax } from "./disk-records.ts";
import { overlay } from "./readings.ts";

/** For so long, people can look up a disk that no drive needs any more. */
export const keptMs: number = 30 * 86_400_000;

/** Some USB cases give all their disks one id, or none. Then the port must fit too. */
function twinOf(disk: Disk, others: readonly Disk[]): Disk | undefined {
  const isOther = (one: Disk): boolean => one.health !== null && disk.health !== null && one.serial !== disk.serial;
  const alike = others.filter((one) => one.kernelId === disk.kernelId && !isOther(one));
  if (alike.length === 1 && disk.kernelId !== "") return alike[0];
  const atPort = alike.filter(({ port }) => port === disk.port);
  return atPort.find(({ device }) => device === disk.device) ?? (disk.kernelId === "" ? undefined : (atPort[0] ?? alike[0]));
}

/** Errors of the link are left out, because a new disk would not cure them. */
const damageCounts = ["mediaErrors", "reallocatedSectors", "pendingSectors"] as const;

/** The collector forgets all at a boot, so only this record shows that a count grows. */
function updated(known: Disk | undefined, seen: Disk, nowMs: number): Disk {
  if (known === undefined || known.health === null) return seen;
  const before = known.health;
  const { grownMs: _, ...health } = seen.health ?? before;
  const hasGrown = damageCounts.some((name) => (health[name] ?? 0) > (before[name] ?? Infinity));
  const grownMs = hasGrown ? nowMs : (before.grownMs ?? -Infinity);
  const disk = seen.health === null ? overlay(seen, { ...known, whyUnread: seen.whyUnread }) : seen;
  return { ...disk, health: Math.abs(nowMs - grownMs) < growthDays * 86_400_000 ? { ...health, grownMs } : health };
}

const gone = (disk: Disk, nowMs: number): Disk => ({ ...disk, goneMs: disk.goneMs || nowMs, whyUnread: "the kernel has lost the disk" });

/** For a drive that is out of service. Its directory may lie on any disk now. */
export function followDisks(known: readonly Disk[], machine: readonly Disk[], nowMs: number): Disk[] {
  return known.map((disk) => {
    const seen = twinOf(disk, machine);
    return seen === undefined ? gone(disk, nowMs) : updated(disk, seen, nowMs);
  });
}

/** Those of `known` that are not in `seen`. */
export function lackingDisks(known: readonly Disk[], seen: readonly Disk[]): Disk[] {
  return known.filter((disk) => twinOf(disk, seen) === undefined);
}

/** For a drive in service. A disk that has died below it stays until another takes its place. */
export function joinDisks(known: readonly Disk[], below: readonly Disk[], machine: readonly Disk[], nowMs: number): Disk[] {
  // While the kernel removes a disk, it has a name and no id.
  const isDying = (one: Disk): boolean =>
    one.kernelId === "" && known.some(({ device, kernelId }) => device === one.device && kernelId !== "");
  const seen = below.filter((one) => !isDying(one));
  // A drive whose device has vanished fails in a moment, even if its disk is back under a new name.
  if (seen.length === 0) return followDisks(known, machine, nowMs).filter(({ goneMs }) => goneMs === 0 || nowMs - goneMs < keptMs);
  const dead = lackingDisks(lackingDisks(known, seen), machine).map((disk) => gone(disk, nowMs));
  const isReplaced = lackingDisks(seen, known).length >= dead.length;
  const kept = isReplaced ? [] : dead.filter(({ goneMs }) => nowMs - goneMs < keptMs);
  return [...seen.map((disk) => updated(twinOf(disk, known), disk, nowMs)), ...kept].slice(0, disksPerDriveMax);
}
