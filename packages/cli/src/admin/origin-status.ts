/** The status of origins, for people. */
import type { OriginConflictsReply, OriginInfo } from "@cfs/api";
import { counted, formatBytes, formatCount, formatDuration, shownMoment, shownText } from "@cfs/core";
import type { Ui } from "../output/output.ts";

/** What a removal gives up. */
export function fetchedText({
  fileCount,
  cachedBytes,
  listedBytes,
}: Pick<OriginInfo, "fileCount" | "cachedBytes" | "listedBytes">): string {
  const restBytes = Math.max(0, listedBytes - cachedBytes);
  return `${counted(fileCount, "listed file")}: ${formatBytes(cachedBytes)} fetched and cached, ${formatBytes(restBytes)} only in the bucket`;
}

function skippedText({ skippedCount, skippedKeys }: OriginInfo): string {
  if (skippedCount === 0) return "no key";
  const count = counted(skippedCount, "key that cannot be a name", "keys that cannot be names");
  if (skippedKeys.length === 0) return `${count}; see: cfs admin origin status PATH`;
  return skippedKeys.length < skippedCount ? `${count}, such as:` : `${count}:`;
}

export function dirtyText({ dirtyCount, dirtyBytes, goneCount, lagMs }: OriginInfo): string {
  if (dirtyCount + goneCount === 0) return "nothing; the bucket has all changes";
  const sends = `${counted(dirtyCount, "file or directory", "files or directories")} with ${formatBytes(dirtyBytes)} to send`;
  return `${sends}, ${counted(goneCount, "key")} to delete or replace; the oldest waits for ${formatDuration(lagMs / 1000)}`;
}

function writeBackRows(origin: OriginInfo, reads: string): string[][] {
  const { putCount, deleteCount, fetchedBytes, sentBytes, conflictCount } = origin;
  const writes = `${formatCount(putCount)} PUT, ${formatCount(deleteCount)} DELETE`;
  return [
    ["dirty", dirtyText(origin)],
    ["conflicts", conflictCount === 0 ? "none" : `${counted(conflictCount, "file")}; see: cfs admin origin conflicts PATH`],
    ["requests", `${reads}, ${writes}; fetched ${formatBytes(fetchedBytes)}, sent ${formatBytes(sentBytes)}`],
  ];
}

export function printConflicts({ conflicts, conflictCount }: OriginConflictsReply, ui: Ui): void {
  if (conflictCount === 0) return ui.print("no conflicts");
  ui.table(
    ["written as", "kept as", "size", "modified"],
    conflicts.map(({ path, keptPath, sizeBytes, modifiedMs }) => [
      shownText(path || "-"),
      shownText(keptPath),
      formatBytes(sizeBytes),
      shownMoment(modifiedMs),
    ]),
  );
  if (conflicts.length < conflictCount) ui.print(`and ${formatCount(conflictCount - conflicts.length)} more`);
  ui.print("As root in a mount, move a kept file back to send it, or delete it.");
}

export function printOrigin(origin: OriginInfo, ui: Ui): void {
  const { path, url, endpoint, region, profile, sizeBytes, problem } = origin;
  const warn = (text: string): void => ui.print(`${ui.paint("yellow", "!")} ${shownText(text)}`);
  ui.print(shownText(`${path} shows ${url}${endpoint && ` at ${endpoint}`}, ${origin.hasWriteBack ? "with write-back" : "read-only"}`));
  if (problem !== "") warn(problem);
  if (origin.isRemoving) warn("its removal has not ended; if that was interrupted, repeat: cfs admin origin remove PATH");
  const access = [region && `region ${region}`, profile && `profile ${profile}`].filter((part) => part !== "");
  const limit = sizeBytes === 0 ? "; only the free space limits it" : ` of at most ${formatBytes(sizeBytes)}`;
  const requests = `${formatCount(origin.listCount)} LIST, ${formatCount(origin.headCount)} HEAD, ${formatCount(origin.getCount)} GET`;
  ui.table(
    ["", ""],
    [
      ["listed", `${counted(origin.fileCount, "file")} with ${formatBytes(origin.listedBytes)}`],
      ["cached", formatBytes(origin.cachedBytes) + limit],
      ...(origin.hasWriteBack
        ? writeBackRows(origin, requests)
        : [["requests", `${requests}; fetched ${formatBytes(origin.fetchedBytes)}`]]),
      ["refresh", `a directory in use is listed again after ${formatDuration(origin.refreshMs / 1000)}`],
      ["owner", `${origin.uid}:${origin.gid}`],
      ...(access.length === 0 ? [] : [["access", shownText(access.join(", "))]]),
      ["skipped", skippedText(origin)],
      ...origin.skippedKeys.map((key) => ["", shownText(key)]),
    ],
  );
}

export function printOrigins(origins: readonly OriginInfo[], ui: Ui): void {
  if (origins.length === 0) ui.print("no directory shows a bucket; to add one: cfs admin origin add PATH s3://BUCKET/PREFIX");
  for (const [at, origin] of origins.entries()) {
    if (at > 0) ui.print();
    printOrigin(origin, ui);
  }
}
