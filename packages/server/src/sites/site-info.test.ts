/** When a shared directory gets a warning. */
import type { Report } from "@cfs/sites/protocol";
import { expect, test } from "vitest";
import { firstReport, siteReasons } from "./site-info.ts";

const site = { id: "", path: "/a", role: "both", peerClusterId: "", peerPath: "", address: "", users: [], groups: [] } as const;

test.each<[Partial<Report>, string[]]>([
  [{ state: "syncing", lagSeconds: 900, skewMs: 5_000, roundTripMs: 8_000 }, []],
  [{ state: "syncing", lagSeconds: 901 }, ["site-lag"]],
  [{ state: "paused", lagSeconds: 901 }, ["site-paused"]],
  [{ state: "disconnected", conflictCount: 1 }, ["site-stopped", "site-conflicts"]],
  [{ state: "synced", skewMs: -2_100, roundTripMs: 100 }, ["site-skew"]],
])("%o gives %o", (report, codes) => {
  expect(siteReasons({ ...site, ...firstReport, ...report }).map(({ code }) => code)).toEqual(codes);
});
