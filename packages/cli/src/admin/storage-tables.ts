/** Codes and classes as `cfs admin space` and `cfs info` show them. */
import type { BytesToMove, StorageReport } from "@cfs/api";
import { formatBytes, formatCount, paceText } from "@cfs/core";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";

export function toMoveLines({ dueBytes, waitingBytes, blockedBytes }: BytesToMove): string[] {
  const parts = [
    [dueBytes, "now"],
    [waitingBytes, "when they have rested"],
    [blockedBytes, "when their drives work and have space"],
  ] as const;
  return parts.filter(([bytes]) => bytes > 0).map(([bytes, when]) => `${formatBytes(bytes)} ${when}`);
}

export function codesText({ newCode, restingCode }: Pick<StorageReport, "newCode" | "restingCode">): string {
  return `new data is stored ${newCode}${restingCode === newCode ? "" : `, and at rest ${restingCode}`}`;
}

export function printStorage(report: StorageReport, ui: Ui): void {
  const { codes, classes, toMove, progress, mayFail, isPartial } = report;
  ui.table(
    ["class", ...["drives", "size", "fragments", "free"].map(right), ""],
    classes.map(({ name, driveCount, totalBytes, fragmentBytes, freeBytes, isSpilling }) => [
      name || "none",
      formatCount(driveCount),
      ...[totalBytes, fragmentBytes, freeBytes].map(formatBytes),
      isSpilling ? ui.paint("yellow", "full; its data spills") : "",
    ]),
  );
  if (codes.length > 0) {
    ui.print();
    ui.table(
      ["code", "class", ...["stored", "raw", "cost"].map(right), "its fragments survive"],
      codes.map(({ code, driveClass, storedBytes, rawBytes, survives }) => [
        code,
        driveClass || (classes.length > 1 ? "mixed" : "none"),
        ...[storedBytes, rawBytes].map(formatBytes),
        (rawBytes / storedBytes).toFixed(2),
        survives.text,
      ]),
    );
  }
  ui.print();
  if (isPartial) ui.print("the codes lack the data of servers that are down, or run an older release");
  ui.print(`default: ${codesText(report)}`);
  ui.print(`to move: ${toMoveLines(toMove).join(", ") || "nothing"}`);
  if (progress !== null) ui.print(`moved: ${paceText(progress)}`);
  ui.print(`may fail now: ${mayFail.text}`);
}
