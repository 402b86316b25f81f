import type { GatewayKey, GatewayTenant } from "@cfs/api";
import { rootInode } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { CachedVfs } from "@cfs/vfs";
import { expect, test } from "vitest";
import { secretsOf } from "../auth/short-key.ts";
import type { S3Request, S3Response, StreamedBody } from "../http/operation.ts";
import type { RequestBody } from "../http/request-body.ts";
import { S3Error } from "../http/s3-error.ts";
import { KeyAccess } from "./key-access.ts";
import { TenantRates } from "./tenant-rates.ts";

const piece = Buffer.alloc(1000);

async function tenantKey(limits: Partial<GatewayTenant> = {}) {
  const clock = new ManualClock();
  const shown = { accessKey: "A", name: "", uid: 1, gid: 2, groups: [3], tenant: "a", isReadOnly: true, createdSec: 1 };
  const known = new Map<string, GatewayKey>([["A", { key: shown, secretKey: "secret", tenantId: "t", sealed: "" }]]);
  const tenants = new Map([["t", { id: "t", root: 77, bytesPerSec: 0, opsPerSec: 0, ...limits }]]);
  const access = new KeyAccess({
    keys: { find: (id) => known.get(id) ?? null, tenants, isRevoked: () => false },
    clock,
    roots: { below: async (top) => top },
    rates: new TenantRates(clock),
    vfs: { root: rootInode } as CachedVfs,
    checkLeases: () => undefined,
  });
  const key = await access.find("A");
  const caller = await key?.caller();
  const request = (next: (request: S3Request) => Promise<S3Response>, pour?: RequestBody["pour"]): Promise<S3Response> =>
    access.intercept({ caller, body: { pour } } as S3Request, next);
  const pass = async (durationMs: number): Promise<void> => {
    for (let ms = 0; ms <= durationMs; ms += 100) {
      if (ms > 0) clock.advance(100);
      await new Promise(setImmediate);
    }
  };
  return { access, clock, known, tenants, key, caller, request, pass };
}

const endless: StreamedBody = {
  sizeBytes: Infinity,
  async send(write) {
    for (;;) await write(piece);
  },
  close: () => undefined,
};

test("a key acts as its user below its tenant, and nowhere once the tenant is gone", async () => {
  const { tenants, key, caller } = await tenantKey();
  expect(caller).toMatchObject({ user: { uid: 1, gid: 2, groups: [3] }, root: 77, tenant: "a", isReadOnly: true });
  tenants.clear();
  await expect(key?.caller()).rejects.toMatchObject({ code: "InvalidAccessKeyId" });
});

test("an upload and a download end with their key", async () => {
  const { known, request } = await tenantKey();
  const download = (await request(async () => ({ body: endless }))).body as StreamedBody;
  const upload = request(
    ({ body }) => body.pour(() => undefined).then(() => ({})),
    async (sink) => {
      await sink(piece);
      known.clear();
      return { sizeBytes: piece.length, md5: "", checksum: null };
    },
  );
  await expect(upload).rejects.toMatchObject({ code: "InvalidAccessKeyId" });
  await expect(download.send(() => expect.unreachable())).rejects.toMatchObject({ code: "InvalidAccessKeyId" });
});

test("the downloads of a tenant share its rate", async () => {
  const { request, pass } = await tenantKey({ bytesPerSec: 10 * piece.length });
  let count = 0;
  for (const { body } of [await request(async () => ({ body: endless })), await request(async () => ({ body: endless }))])
    (body as StreamedBody).send(() => void (++count > 1_000 && expect.unreachable())).catch(() => (count = Infinity));
  await pass(10_000);
  // Ten seconds, the burst, and the piece that is paid afterwards.
  expect(count).toBe(103);
});

test("requests wait for the limit of their tenant, and get SlowDown when too many do", async () => {
  const { request, pass } = await tenantKey({ opsPerSec: 10 });
  const answers: string[] = [];
  for (let index = 0; index < 60; index++)
    request(async () => ({})).then(
      () => answers.push("ok"),
      (reason: unknown) => answers.push(S3Error.from(reason).code),
    );
  await pass(1_000);
  expect(Object.groupBy(answers, String)).toEqual({ ok: Array(13).fill("ok"), SlowDown: Array(7).fill("SlowDown") });
});

test("only the key of a rule has short keys, which expire, and it signs nothing itself", async () => {
  const { access, clock, known } = await tenantKey();
  const short = { accessKey: "S".repeat(20), ruleKey: "R".repeat(20), untilSec: clock.wallTime().sec + 900, person: "", serial: 0 };
  const { token, secretKey } = secretsOf(short, "secret");
  const permanent = known.get("A") as GatewayKey;
  known.set(short.ruleKey, permanent);
  await expect(access.findShort(short.accessKey, token)).rejects.toMatchObject({ code: "InvalidAccessKeyId" });
  known.set(short.ruleKey, { ...permanent, isOfRule: true });
  expect(await access.find(short.ruleKey)).toBeNull();
  expect(await access.findShort(short.accessKey, token)).toMatchObject({ secretKey });
  clock.advance(900_000);
  await expect(access.findShort(short.accessKey, token)).rejects.toMatchObject({ code: "ExpiredToken" });
});
