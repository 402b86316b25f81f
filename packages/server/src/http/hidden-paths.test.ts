import type { Reason } from "@cfs/api";
import { MetricSet } from "@cfs/metrics";
import { expect, test } from "vitest";
import { withHiddenPaths } from "./hidden-paths.ts";

test("paths of the file system go, their series stay apart, and drives keep their directories", async () => {
  const metrics = new MetricSet();
  metrics.gauge("cache", "help", () => ["/secret", '/"secret\\', "/secret,drive="].map((path) => [{ path }, 1]));
  metrics.gauge("used", "help", () => [[{ drive: 1, path: "/srv/one" }, 1]]);
  const reasons = [{ code: "cache-too-large", level: "warning", text: "/secret", advice: "/secret" } as Reason];
  const hidden = withHiddenPaths({ metrics, health: () => ({ level: "ok", reasons, warnings: ["/secret"], notes: [], fatal: null }) });
  const text = await hidden.metrics.text();
  expect([text.includes("secret"), text.includes("/srv/one"), new Set(text.match(/hidden-\w+/g)).size]).toEqual([false, true, 3]);
  expect(await hidden.metrics.text()).toBe(text);
  expect(hidden.health().warnings).toEqual(["a cache is too large; an operator sees the details"]);
});
