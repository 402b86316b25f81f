/**
 * Lets a server reach in seconds the limits that take hours or years: `node --import` loads it. Its
 * children follow a moved clock too. With CFS_TEST_RELEASE, the server calls itself that release.
 */
import { registerHooks } from "node:module";

const changes = [
  ["/admin/health.ts", "> 3_600)", "> 1)"],
  ["/admin/cluster-health.ts", "upgradeMsMax = 24 * 3_600_000", "upgradeMsMax = 1_000"],
  ["/admin/number-health.ts", "/ cutMax", "/ 12"],
  ["/keep/caches.ts", "overMsMax = 900_000", "overMsMax = 1_000"],
  ["/snapshots/schedules.ts", "retryMs = 30_000", "retryMs = 1_000"],
  ["/rates/rate-book.ts", "keptSeconds = 30", "keptSeconds = 8"],
  ["/sites/site-info.ts", "[900, 2_000]", "[5, 2_000]"],
  ["/core/src/child.ts", "commonVariables.includes(name)", "/^LD_PRELOAD$|FAKE/.test(name) || $&"],
  ["/own-version.ts", "return manifest.version", "return process.env.CFS_TEST_RELEASE ?? manifest.version"],
] as const;

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context);
    const [, limit, shorter = ""] = changes.find(([file]) => url.endsWith(file)) ?? [];
    if (limit === undefined) return loaded;
    const source = Buffer.from(loaded.source as Uint8Array).toString();
    if (!source.includes(limit)) throw new Error(`${url} no longer has: ${limit}`);
    return { ...loaded, source: source.replace(limit, shorter) };
  },
});
