/** States that a healthy test cluster does not reach. test/trust/roles.test.ts has the others. */
import { expect, test } from "vitest";
import { adminCalls } from "./admin-calls.ts";

const name = "/canary";
const reasons = ["shards-dark", "worker-stopped", "site-lag", "origin-fails", "of-a-later-release"].map((code) => ({
  code,
  subject: name,
  text: name,
  advice: name,
  command: name,
}));
const tier = { url: "s3://bucket", endpoint: "https://user:canary@host", warnings: [name] };
const details = { dark: { paths: [{ path: name }] }, health: { notes: [name] }, repair: { problems: [name] }, tier, later: name };

test.each([
  ["status", { verdict: { reasons }, warnings: [name], waits: [{ path: name, isPathPublic: true }], details }],
  ["health", { verdict: { reasons } }],
  ["events", { events: ["conflict", "of-a-later-release"].map((kind) => ({ kind, subject: name, text: name })) }],
  ["top", { files: [{ path: name }], directories: [{ path: name }] }],
  ["clientList", { waits: [{ path: name, isPathPublic: true }] }],
  ["workerList", { workers: [{ lastError: name }] }],
  ["scheduleList", { schedules: [{ path: name, failure: name }] }],
  ["siteStatus", { sites: [{ path: name, peerPath: name, problem: name, warnings: [name] }] }],
  ["tierStatus", { tier }],
  ["originStatus", { origins: [{ endpoint: tier.endpoint, path: name, url: `s3://bucket${name}`, skippedKeys: [name], problem: name }] }],
  ["indexStatus", { index: { problem: name } }],
] as const)("a viewer gets no name from %s", (call, reply) => {
  const viewed = adminCalls[call].viewed?.(reply as never);
  expect(viewed).toBeDefined();
  expect(JSON.stringify(viewed)).not.toContain("canary");
});
