/** How people are shown the caches that mounts and gateways have on their local disks. */
import type { Client } from "@cfs/api";
import type { CacheStatus } from "@cfs/client";
import { counted, formatBytes, formatCount, shownText } from "@cfs/core";
import { right } from "../output/output.ts";
import type { Ui } from "../output/output.ts";

function hitShare({ hitBytes, missBytes }: Pick<CacheStatus, "hitBytes" | "missBytes">): string {
  return `${Math.floor((100 * hitBytes) / Math.max(1, hitBytes + missBytes))} %`;
}

export function printCache(cache: CacheStatus, label: string, ui: Ui): void {
  const line = (text: string): void => ui.print(`${" ".repeat(label.length)}${text}`);
  const space = [`${formatBytes(cache.usedBytes)} of ${formatBytes(cache.sizeBytes)} used`, `${formatBytes(cache.pinnedBytes)} pinned`];
  if (cache.isEncrypted !== null) space.push(cache.isEncrypted ? "encrypted" : "not encrypted");
  ui.print(`${label}${shownText(cache.directory)}  ${space.join(", ")}`);
  const hits = `${counted(cache.hitCount, "hit")} with ${formatBytes(cache.hitBytes)} (${hitShare(cache)})`;
  const misses = `${counted(cache.missCount, "miss", "misses")} with ${formatBytes(cache.missBytes)}`;
  line(`${hits}, ${misses}, ${formatBytes(cache.fetchedBytes)} fetched, ${counted(cache.evictionCount, "eviction")}`);
  const mark = ui.paint("yellow", "!");
  if (cache.damagedCount > 0)
    line(`${mark} ${counted(cache.damagedCount, "damaged block")}, which no program has got; if the number grows, check the disk`);
  if (cache.trouble !== "") line(`${mark} ${shownText(cache.trouble)}`);
}

export function printMountCache(cache: CacheStatus, ui: Ui): void {
  const label = "  cache ";
  printCache(cache, label, ui);
  const { whyNoPassthrough, passthroughOpenCount } = cache;
  const text =
    whyNoPassthrough === "" ? `${counted(passthroughOpenCount, "open")} with passthrough` : `no passthrough: ${whyNoPassthrough}`;
  ui.print(`${" ".repeat(label.length)}${text}`);
}

export function printClientCaches(clients: readonly Client[], ui: Ui): void {
  const rows = clients.flatMap(({ host, mountpoint, cache }) => {
    if (!cache) return [];
    const sizes = [cache.sizeBytes, cache.usedBytes, cache.pinnedBytes, cache.hitBytes].map((bytes) => formatBytes(bytes));
    const counts = [cache.evictionCount, cache.damagedCount].map((count) => formatCount(count));
    return [
      [
        shownText(`${host}:${mountpoint}`),
        ...sizes,
        hitShare(cache),
        ...counts,
        cache.hasTrouble ? "trouble; see its status or log" : "ok",
      ],
    ];
  });
  if (rows.length === 0) return;
  ui.print();
  ui.table(["cache of", ...["size", "used", "pinned", "served", "hits", "evictions", "damaged"].map(right), "state"], rows);
}
