/** Sends each audited call through its wrapper, and reads its event. */
import { Readable } from "node:stream";
import { adminCalls, type AdminService, adminService, type Audited } from "@cfs/api";
import type { CallContext, Handlers } from "@cfs/rpc";
import { expect, test } from "vitest";
import { type Action, auditedCalls } from "../trust/audited-calls.ts";
import { actionEvent } from "./action-events.ts";

type Name = keyof AdminService;
const context = { identity: null, peer: "x", isForwarded: false } as CallContext;

/** Undefined for a call that has no event. */
async function textOf(name: Name, fields: object = {}, replyFields: object = {}): Promise<string | undefined> {
  const method = adminService[name];
  const reply = { ...method.reply.decode(new Uint8Array()), key: { accessKey: "CFSA" }, job: { id: "1", target: "/d" }, ...replyFields };
  const handler = method.kind === "unary" ? async () => reply : () => Readable.from([reply]);
  const actions: Action[] = [];
  const calls = auditedCalls({ [name]: handler } as unknown as Handlers<AdminService>, {
    audit: null,
    onAction: (one) => actions.push(one),
  });
  if (calls[name] === (handler as unknown)) return undefined;
  const result = (calls[name] as (request: object, context: CallContext) => unknown)(
    { ...method.request.decode(name === "volumeChange" ? method.request.encode({ verb: "create" }) : new Uint8Array()), ...fields },
    context,
  );
  await (method.kind === "unary" ? result : Array.fromAsync(result as AsyncIterable<unknown>));
  return actions.map((action) => actionEvent(action, 1)?.text.replace("an administrator (x) has ", ""))[0];
}

test("each call has a sentence of its own, and none shows a key", async () => {
  const target = { kind: "user", id: 7, path: "" };
  const texts = await Promise.all((Object.keys(adminService) as Name[]).map((name) => textOf(name, { key: "SECRET", target })));
  const told = texts.filter((text) => text !== undefined);
  expect(told.length).toBeGreaterThan(40);
  expect(told.filter((text) => /^asked to |SECRET|undefined|false|NaN/.test(text))).toEqual([]);
});

const directory = { kind: "directory", id: 0, path: "/d" };
test.each<[Name, object, string]>([
  ["trashSet", { path: "/d", keepMs: 86_400_000 }, "set the trash of /d to keep files for 1 d 0 h"],
  ["trashSet", { path: "/d" }, "turned the trash of /d off"],
  [
    "quotaSet",
    { target: directory, bytes: { value: 10 * 2 ** 40 }, inodes: { value: 0 } },
    "set the quota of /d: size 10.0 TiB, inodes none",
  ],
  ["rateSet", { client: "web1", bytesPerSec: 100 << 20, latencyMs: 5 }, "set the limits of web1: rate 100 MiB/s, latency target 5 ms"],
  ["cacheSet", { path: "/d", ttlMs: 0 }, "set the cache /d: ttl none"],
  ["nodeDrain", { number: 2, others: [], undo: true }, "ended the drain of server 2"],
  ["nodeDrain", { number: 2, others: [3] }, "begun the drain of servers 2, 3"],
  ["retentionSet", { snapshot: "s", untilMs: Date.UTC(2035, 0) }, "locked the snapshot s until 2035-01-01 00:00:00 UTC"],
  ["tierSet", { isPaused: false }, "resumed the S3 tier"],
  [
    "tierSet",
    { endpoint: "https://me:pw@s3.example", options: { drillEveryMs: 0 } },
    "set the S3 tier: endpoint https://s3.example, drills never",
  ],
  ["webhookAdd", { name: "w", path: "/", url: "https://h/a?token=t" }, "added the webhook w, which sends changes in / to https://h/a"],
])("%s with %j", async (name, fields, text) => {
  expect(await textOf(name, fields)).toBe(text);
});

test("a check names its findings", () => {
  const reply = { bytesChecked: 1_024, fragmentsBad: 3_000, fragmentsRepaired: 2, differingReplicas: [] };
  const event = actionEvent({ who: "x", call: adminCalls.scrub as Audited, request: {}, reply }, 1);
  expect(event).toMatchObject({ kind: "scrub", level: "critical", text: expect.stringContaining("3,000 damaged") as string });
});

test.each([
  [126, 0, "warning", "no damage"],
  [127, 1, "warning", "1 damaged fragment; 1 is repaired"],
  [128, 0, "critical", "2 damaged fragments; 0 are repaired"],
])("unreachable fragments are no damage: %i bad, %i repaired", (fragmentsBad, fragmentsRepaired, level, found) => {
  const reply = { bytesChecked: 1_024, fragmentsBad, fragmentsRepaired, fragmentsUnreachable: 126, differingReplicas: [] };
  const event = actionEvent({ who: "x", call: adminCalls.scrub as Audited, request: {}, reply }, 1);
  expect(event?.level).toBe(level);
  expect(event?.text).toContain(`found ${found}; 126 fragments could not be checked, because a server does not answer`);
});

test("only a maintenance that existed has ended", async () => {
  expect(await textOf("maintenanceStop", { number: 3 })).toBe("ended the maintenance of server 3");
  expect(await textOf("maintenanceStop", { number: 3 }, { isUnchanged: true })).toMatch(/of server 3, but there was none$/);
});

test("an origin is named as the server has stored it", async () => {
  const request = { path: "/d", url: " S3://b/p/ ", endpoint: "https://s3.example", sizeBytes: 0 };
  expect(await textOf("originAdd", request, { url: "s3://b/p" })).toBe(
    "set the origin of /d to s3://b/p: endpoint https://s3.example, size none",
  );
});
