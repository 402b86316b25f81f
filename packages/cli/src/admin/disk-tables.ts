/** Disks as tables, for the drives of a cluster or a pool, and for `cfs disks collect`. */
import type { Disk, LocatedDrive } from "@cfs/api";
import { conditionOf, errorCounts, readingAge } from "@cfs/api/disk-texts";
import { formatCount, shownText } from "@cfs/core";
import { right, type Style, type Ui } from "../output/output.ts";

const columns = ["device", "model", "serial", "health", right("temp"), right("wear"), right("errors"), "read", ""];
const styles: Readonly<Record<ReturnType<typeof conditionOf>, Style>> = {
  ok: "green",
  unknown: "dim",
  worn: "yellow",
  hot: "yellow",
  degrading: "yellow",
  failing: "red",
  gone: "red",
};

function cellsOf(disk: Disk, ui: Ui): string[] {
  const { temperatureCelsius, wearPercent, failure } = disk.health ?? {};
  const errors = errorCounts(disk.health);
  return [
    // Another disk may have that name by now.
    disk.goneMs > 0 ? `was ${disk.device}` : disk.device,
    disk.model || "?",
    disk.serial || "?",
    ui.paint(styles[conditionOf(disk)], conditionOf(disk)),
    temperatureCelsius === undefined ? "-" : `${temperatureCelsius} °C`,
    wearPercent === undefined ? "-" : `${wearPercent} %`,
    errors.length === 0 ? "-" : formatCount(errors.reduce((sum, [, count]) => sum + count, 0)),
    readingAge(disk, Date.now()),
    [failure, disk.whyUnread].filter(Boolean).join("; "),
  ];
}

export function printDisks(disks: readonly Disk[], ui: Ui): void {
  const rows = disks.map((disk) => cellsOf(disk, ui));
  ui.table(columns, rows);
}

function rowsOf(disks: readonly Disk[], ui: Ui): string[][] {
  return disks.length === 0 ? [[...columns.slice(1).map(() => "-"), "no disk is known"]] : disks.map((disk) => cellsOf(disk, ui));
}

/** Prints nothing if no disk of the pool is known. */
export function printDisksOfPool(drives: readonly { readonly name: string; readonly disks?: readonly Disk[] }[], ui: Ui): void {
  if (drives.every(({ disks = [] }) => disks.length === 0)) return;
  const rows = drives.flatMap(({ name, disks = [] }) => rowsOf(disks, ui).map((cells) => [shownText(name), ...cells]));
  ui.print();
  ui.table(["drive", ...columns], rows);
}

export function printDisksOfDrives(drives: readonly LocatedDrive[], ui: Ui): void {
  const rows = drives.flatMap(({ node, driveId, disks, state }) => {
    const name = `${driveId.slice(0, 8)}${state === "removed" ? " (removed)" : ""}`;
    return rowsOf(disks, ui).map((cells) => [String(node), name, ...cells]);
  });
  ui.table([right("node"), "drive", ...columns], rows);
}
