import type { OriginInfo } from "@cfs/api";
import { MetricSet } from "@cfs/metrics";
import { expect, test } from "vitest";
import { clusterStanding } from "../notices/standing.ts";
import type { ClusterSight } from "../notices/standing.ts";
import { addOriginMetrics, originReasons } from "./origin-health.ts";

const origins = [
  { path: "/well", problem: "" },
  { path: "/a; b", problem: "server 2: s3://b/ denies access; allow it" },
];

test("only an origin with a problem warns, with its cure and a way to end the warning", () => {
  expect(originReasons(origins)).toMatchObject([
    {
      level: "warning",
      subject: "/a; b",
      text: "/a; b cannot use its bucket: server 2: s3://b/ denies access",
      advice: expect.stringMatching(/^allow it; .*: cfs admin origin refresh PATH$/) as unknown,
    },
  ]);
});

test("a notice does not call all files readable while a bucket fails", () => {
  const sight = { reasons: originReasons(origins), scene: { drives: [] }, hosts: new Map(), mayFail: { text: "" }, isCurrent: true };
  expect(clusterStanding(sight as unknown as ClusterSight).files).toBe("all files on the drives are readable");
});

test("origins that were added at one path share a series, because Prometheus refuses a second one", async () => {
  const set = new MetricSet();
  addOriginMetrics(set, () => [2, 3].map((count) => ({ path: "/d", problem: "", fileCount: count, getCount: count }) as OriginInfo));
  const lines = (await set.text()).match(/^cfs_origin_(?:files|requests.*"get").*/gm);
  expect(lines).toEqual(['cfs_origin_files{path="/d"} 5', 'cfs_origin_requests_total{path="/d",kind="get"} 5']);
});
