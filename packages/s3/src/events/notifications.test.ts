import { createHmac } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as delay } from "node:timers/promises";
import type { QueueConfiguration } from "@aws-sdk/client-s3";
import { shownInode, systemClock } from "@cfs/core";
import type { WatchEvent } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { parseTargets } from "../gateway/webhook-targets.ts";
import { Bucket, FeatureBed, outcome } from "../testing/feature-bed.ts";
import type { Webhooks } from "./notifications.ts";

const secret = Buffer.alloc(16, 7);
const soon = { timeout: 20_000 };
const rule: QueueConfiguration = { Id: "r", QueueArn: "arn:cfs:sqs:::app", Events: ["s3:ObjectCreated:*", "s3:ObjectRemoved:*"] };
const targetsAt = (url: string) => parseTargets(JSON.stringify({ app: { url, secret: secret.toString("base64") } }), systemClock());

/** The server in memory has no feed. test/s3/versions-and-rules.test.ts has the real one. */
function feedOf(events: WatchEvent[]): Webhooks["feed"] {
  return {
    fetchPath: () => Promise.resolve("/buckets/box"),
    async watch({ since }) {
      await delay(5);
      const news = since === "" ? [] : events.slice(Number(since.split("-")[1]));
      return { events: news, next: `1-${events.length}`, isGap: false, completeUntilMs: 0 };
    },
  };
}

test("each event reaches its target although the target fails and the gateway stops", async () => {
  const seen = { lines: [] as string[], refusedCount: 0, isDown: true };
  await using receiver = createServer((request, response) => {
    let body = "";
    request.setEncoding("utf8").on("data", (piece: string) => (body += piece));
    request.on("end", () => {
      const { "webhook-id": id, "webhook-timestamp": time, "webhook-signature": signature } = request.headers as Record<string, string>;
      const isSigned = signature === `v1,${createHmac("sha256", secret).update(`${id}.${time}.${body}`).digest("base64")}`;
      const { Records } = JSON.parse(body) as { Records: { eventName: string; s3: { object: { key: string; size?: number } } }[] };
      if (seen.isDown || !isSigned) seen.refusedCount++;
      else seen.lines.push(...Records.map(({ eventName, s3: { object } }) => `${eventName} ${object.key} ${object.size ?? "-"}`));
      response.writeHead(seen.isDown ? 500 : 204, { connection: "close" }).end();
    });
  }).listen(0, "127.0.0.1");
  await once(receiver, "listening");
  await using bed = await FeatureBed.start();
  const events: WatchEvent[] = [];
  const add = (kind: string, key: string, more: Partial<WatchEvent> = {}): void => {
    const none = { pathBase64: "", from: "", fromBase64: "", isPathLater: false, inode: 1, uid: 0, timeMs: 0 };
    events.push({ ...none, position: `1-${events.length + 1}`, kind, type: "file", path: `/buckets/box/${key}`, ...more });
  };
  const webhooks = { feed: feedOf(events), targets: targetsAt(`http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`) };
  const first = await bed.another({ background: { webhooks, lookMs: 10 } });
  add("created", "before.txt");
  const Filter = { Key: { FilterRules: [{ Name: "suffix" as const, Value: ".txt" }] } };
  await first.s3.putBucketNotificationConfiguration({ Bucket, NotificationConfiguration: { QueueConfigurations: [{ ...rule, Filter }] } });
  await bed.put("a b.txt", "12345");
  const inode = shownInode((await bed.find("a b.txt"))!);
  add("renamed", "a b.txt", { from: "/buckets/box/.cfs-s3-new", inode });
  add("written", "a b.txt", { inode });
  add("created", "other.jpg");
  add("created", ".cfs-s3/keys/0/x.txt");
  add("renamed", "", { from: "/buckets/box/gone.txt", path: "/buckets/boxes/gone.txt" });
  await vi.waitFor(() => expect(seen.refusedCount).toBeGreaterThan(1), soon);
  await first[Symbol.asyncDispose]();
  seen.isDown = false;
  for (const _ of [1, 2]) await bed.another({ background: { webhooks, lookMs: 10 } });
  await vi.waitFor(() => expect(seen.lines).toContain("ObjectRemoved:Delete gone.txt -"), soon);
  add("deleted", "last.txt");
  await vi.waitFor(() => expect(seen.lines).toContain("ObjectRemoved:Delete last.txt -"), soon);
  expect([...new Set(seen.lines)]).toEqual([
    "ObjectCreated:Put a+b.txt 5",
    "ObjectRemoved:Delete gone.txt -",
    "ObjectRemoved:Delete last.txt -",
  ]);
});

test("a bucket can name only the targets of the gateway", async () => {
  await using bed = await FeatureBed.start();
  const put = (change: Partial<QueueConfiguration>) =>
    outcome(
      bed.s3.putBucketNotificationConfiguration({ Bucket, NotificationConfiguration: { QueueConfigurations: [{ ...rule, ...change }] } }),
    );
  const changes = [{}, { QueueArn: "https://hooks.example.invalid/" }, { Events: ["s3:ObjectRestore:*" as const] }];
  expect(await Promise.all(changes.map(put))).toEqual(["InvalidArgument", "InvalidArgument", "NotImplemented"]);
  expect((await bed.s3.getBucketNotificationConfiguration({ Bucket })).QueueConfigurations).toBeUndefined();
});

test.each([
  ['{"a": {"url": "https://a.invalid", "secret": hunter2}}', /not JSON/],
  ['{"a": {"url": "https://a.invalid", "secret": "hunter2"}}', /16 bytes/],
  ['{"a": null}', /must have a url/],
  ['{"a b": {}}', /name/],
])("the file of targets %s is refused without its secret", (json, message) => {
  expect(() => parseTargets(json, systemClock())).toThrow(message);
  expect(() => parseTargets(json, systemClock())).not.toThrow(/hunter2/);
});
