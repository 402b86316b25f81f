import type { Reason } from "@cfs/api";
import { MetricSet } from "@cfs/metrics";
import { expect, test } from "vitest";
import { withHiddenNames } from "./hidden-names.ts";

test("private names go, their series stay apart, and drives keep their directories", async () => {
  const metrics = new MetricSet();
  metrics.gauge("cache", "help", () => ["/secret", '/"secret\\', "/secret,drive="].map((path) => [{ path }, 1]));
  metrics.gauge("others", "help", () => ["name", "webhook", "target"].map((key) => [{ kind: "a", [key]: "secret" }, 1]));
  metrics.gauge("cfs_drive_used", "help", () => [[{ drive: 1, path: "/srv/one" }, 1]]);
  const reasons = [
    ...["cache-too-large", "tenant-full"].map((code) => ({ code, level: "warning", text: "/secret", advice: "/secret" })),
    { code: "drive-lost", level: "warning", text: "/srv/one has failed", advice: "" },
  ] as Reason[];
  const hidden = withHiddenNames({ metrics, health: () => ({ level: "ok", reasons, warnings: ["/secret"], notes: [], fatal: null }) });
  const text = await hidden.metrics.text();
  expect([text.includes("secret"), text.includes("/srv/one"), new Set(text.match(/hidden-\w+/g)).size]).toEqual([false, true, 4]);
  expect(await hidden.metrics.text()).toBe(text);
  expect(hidden.health().warnings).toEqual([
    "a cache is too large; an operator sees the details",
    "there is a warning of the kind tenant-full; cfs status has the details",
    "/srv/one has failed",
  ]);
});
