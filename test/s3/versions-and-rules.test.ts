/**
 * Needs root and FUSE. Versions, locks, lifecycle and notifications with a real server, feed and
 * mount. It also kills the gateways and the server.
 */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdir, readdir, rm, writeFile } from "node:fs/promises";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import type { Credentials, RawResponse } from "@cfs/s3/testing";
import { whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { patiently } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { S3Site, send } from "./site.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const idOf = ({ headers }: RawResponse): string => String(headers["x-amz-version-id"]);

const notifications = `<NotificationConfiguration><QueueConfiguration><Queue>arn:cfs:sqs:::app</Queue>
  <Event>s3:ObjectCreated:*</Event><Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>`;
const lifecycle = `<LifecycleConfiguration><Rule><Status>Enabled</Status><Filter><Prefix>tmp/</Prefix></Filter>
  <Expiration><Date>2020-01-01T00:00:00Z</Date></Expiration></Rule></LifecycleConfiguration>`;

/** `line` is like "GET /bucket/key?versionId=1". It repeats what gets 503, as S3 clients do. */
function clientOf(gateway: Service, key: Credentials) {
  return async (line: string, body: string | Buffer = "", headers = {}): Promise<RawResponse> => {
    const [method = "", path = "", query = ""] = line.split(/[ ?]/);
    for (let attempt = 1; ; attempt++) {
      const response = await send(gateway, key, { method, path, query: Object.fromEntries(new URLSearchParams(query)), headers, body });
      if (response.status !== 503 || attempt === 10) return response;
    }
  };
}

type Client = ReturnType<typeof clientOf>;

/** Collects "EVENT KEY". */
function receiverInto(events: Set<string>) {
  return createServer((request, response) => {
    let body = "";
    request.setEncoding("utf8").on("data", (piece: string) => (body += piece));
    request.on("end", () => {
      const { Records = [] } = JSON.parse(body) as { Records?: { eventName: string; s3: { object: { key: string } } }[] };
      for (const { eventName, s3 } of Records) events.add(`${eventName} ${s3.object.key}`);
      response.writeHead(204, { connection: "close" }).end();
    });
  }).listen(0, "127.0.0.1");
}

async function expectLockToHold(ask: Client, bucket: string): Promise<void> {
  const bytes = randomBytes(3 << 20);
  const until = new Date(Date.now() + 86_400_000).toISOString();
  const lock = { "x-amz-object-lock-mode": "COMPLIANCE", "x-amz-object-lock-retain-until-date": until };
  const locked = `/box/locked?versionId=${idOf(await ask("PUT /box/locked", bytes, lock))}`;
  await writeFile(join(bucket, "locked"), "by root of a mount");
  expect([(await ask("PUT /box/locked", "newer")).status, (await ask(`DELETE ${locked}`)).code]).toEqual([200, "AccessDenied"]);
  const names = await readdir(join(bucket, ".cfs-s3/versions"), { recursive: true });
  const file = names.find((name) => name.endsWith(`${locked.split("=")[1]}.file`)) ?? "";
  await expect(rm(join(bucket, ".cfs-s3/versions", file))).rejects.toMatchObject({ code: "EPERM" });
  expect((await ask(`GET ${locked}`)).body.equals(bytes)).toBe(true);
}

test.skipIf(why !== null)("two gateways keep each version, expire objects, and report the changes of all", async () => {
  const events = new Set<string>();
  await using receiver = receiverInto(events);
  await once(receiver, "listening");
  await using site = new S3Site();
  const { server, restart } = await site.cluster();
  const hooks = join(site.base, "hooks.json");
  const url = `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/`;
  await writeFile(hooks, JSON.stringify({ app: { url, secret: randomBytes(32).toString("base64") } }));
  const [first, mnt, key] = await Promise.all([site.s3(["--webhooks", hooks]), site.mount(), site.key("--user 0")]);
  const [one, bucket] = [clientOf(first, key), join(mnt, "buckets/box")];
  await one("PUT /box", "", { "x-amz-bucket-object-lock-enabled": "true" });
  expect((await one("PUT /box?notification", notifications)).status).toBe(200);
  const expiring = idOf(await one("PUT /box/tmp/a", "expires"));
  expect((await one("PUT /box?lifecycle", lifecycle)).status).toBe(200);
  // A gateway looks for rules when it starts.
  const second = await site.s3(["--webhooks", hooks]);
  const other = clientOf(second, key);

  // The border of a quota lies between this key and its old versions.
  await mkdir(join(bucket, "team"));
  await site.admin("quota set --path /buckets/box/team --bytes 100M");
  const texts = Array.from({ length: 8 }, (_, at) => `${at}`.repeat(10_000));
  const ids = await Promise.all(texts.map(async (text, at) => idOf(await (at % 2 === 0 ? one : other)("PUT /box/team/k", text))));
  await one(`DELETE /box/team/k?versionId=${idOf(await other("DELETE /box/team/k"))}`);
  expect(texts).toContain((await other("GET /box/team/k")).text);
  await expectLockToHold(one, bucket);
  await writeFile(join(bucket, "mounted"), "text");
  await site.cfs("umount", mnt);

  const created = ["tmp/a", "team/k", "locked", "mounted"].map((name) => `ObjectCreated:Put ${name}`);
  await expect.poll(() => events, patiently).toEqual(new Set([...created, "ObjectRemoved:Delete team/k", "ObjectRemoved:Delete tmp/a"]));
  await one("PUT /box/last", "text");
  await Promise.all([server, first, second].map((service) => service.stop("SIGKILL")));
  await restart();
  await first.start();
  await expect.poll(() => events, patiently).toContain("ObjectCreated:Put last");
  expect([(await one("GET /box/tmp/a")).code, (await one(`GET /box/tmp/a?versionId=${expiring}`)).text]).toEqual(["NoSuchKey", "expires"]);
  expect(await Promise.all(ids.map(async (id) => (await one(`GET /box/team/k?versionId=${id}`)).text))).toEqual(texts);
});
