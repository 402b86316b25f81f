/** The status of origins, for people. */
import type { OriginInfo } from "@cfs/api";
import { counted, formatBytes, formatCount, formatDuration, shownText } from "@cfs/core";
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

export function printOrigin(origin: OriginInfo, ui: Ui): void {
  const { path, url, endpoint, region, profile, sizeBytes, problem } = origin;
  const warn = (text: string): void => ui.print(`${ui.paint("yellow", "!")} ${shownText(text)}`);
  ui.print(shownText(`${path} shows ${url}${endpoint && ` at ${endpoint}`}, read-only`));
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
      ["requests", `${requests}; fetched ${formatBytes(origin.fetchedBytes)}`],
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
