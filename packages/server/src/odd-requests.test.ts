/** Odd but well-formed requests to a real server: each gets an answer, and none causes a defect. */
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { adminService, enrol, maintenanceService, trustService } from "@cfs/api";
import { CfsError, defects, systemClock } from "@cfs/core";
import { clusterSecurity, UnaryClient } from "@cfs/rpc";
import type { ServerStreamMethod, UnaryMethod } from "@cfs/rpc";
import { parseToken } from "@cfs/trust";
import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { startServer } from "./main.ts";

type AnyMethod = UnaryMethod<object, unknown> | ServerStreamMethod<object, unknown>;

const hex = "f".repeat(32);
const text = fc.constantFrom("", " ", "0", "1", "-1", "\0", "a\nb", "%", "=", "a=b", "(", "😀", "__proto__", "x".repeat(256), hex, "root");
const count = fc.constantFrom(0, 1, 2, 3, 255, 256, 4096, 65_536, 2 ** 31, 2 ** 32 - 1);
const size = fc.oneof(count, fc.constant(Number.MAX_SAFE_INTEGER));
const few = <T>(item: fc.Arbitrary<T>): fc.Arbitrary<T[]> => fc.array(item, { maxLength: 3 });

/**
 * Paths stay below `base`, and the only address is that of `own`. Other fields go by their type.
 */
function requestsOf(method: AnyMethod, base: string, own: string): fc.Arbitrary<object> {
  const path = text.map((name) => `${base}/new-${name}`);
  const small = fc.constantFrom(0, 1, 2, 3, 255);
  const byName: Readonly<Record<string, fc.Arbitrary<unknown>>> = {
    path,
    newPath: path,
    address: fc.constantFrom("", ":", own),
    role: fc.constantFrom("ROLE_UNSPECIFIED", "ROLE_NODE", "ROLE_CLIENT"),
    step: fc.constantFrom("STEP_UNKNOWN", "STEP_ADD", "STEP_SWITCH", "STEP_RETIRE", "STEP_ROLLBACK"),
    ttlSeconds: size,
    term: fc.constant(1_000),
    to: small,
    k: small,
    fragment: small,
    options: fc.record({ ageMs: size, intervalMs: size, retentionMs: size, drillEveryMs: size, snapshotAgeMs: size }, { requiredKeys: [] }),
    errors: few(fc.record({ driveId: text, readErrors: count, checksumErrors: count })),
    places: few(fc.record({ drive: small, container: size, offsetBytes: size })),
    drives: few(fc.record({ index: small, id: text, node: small })),
  };
  const byType = (value: unknown): fc.Arbitrary<unknown> => {
    if (value instanceof Uint8Array) return fc.uint8Array();
    if (Array.isArray(value)) return few(text);
    if (typeof value === "boolean") return fc.boolean();
    return typeof value === "number" ? count : text;
  };
  if (method === adminService.preview) {
    const change = fc.constantFrom("maintenance", "drain", "remove-node", "remove-drive", "create-tenant");
    return fc.record({ name: text, path, change, servers: few(count) });
  }
  if (method === adminService.noticeAdd) {
    const key = fc.record({ url: text.map((end) => `http://${own}/${end}`), user: text, password: text });
    return fc.record({ name: fc.constantFrom("", "a"), kind: fc.constantFrom("", "ntfy", "mail"), key });
  }
  // The verb "create" would start a process for each request.
  if (method === adminService.volumeChange)
    return fc.record({ verb: fc.constantFrom("resize", "snapshot", "clone"), tenant: text, name: text, source: text, sizeBytes: size });
  if (method === adminService.originAdd) {
    const place = {
      path: text.map((name) => `/${name}`),
      url: text.map((name) => `s3://bucket/${name}`),
      endpoint: fc.constant(`http://${own}`),
    };
    return fc.record(
      { ...place, region: text, refreshMs: size, sizeBytes: size, uid: count, gid: count },
      { requiredKeys: ["path", "url", "endpoint"] },
    );
  }
  const defaults = Object.entries(method.request.decode(new Uint8Array()));
  const fields = Object.fromEntries(defaults.map(([name, value]) => [name, byName[name] ?? byType(value)]));
  if (method !== adminService.tierSet) return fc.record(fields);
  const [url, key] = [text.map((name) => `s3://bucket/${name}`), text.map((name) => name.padEnd(32, "k"))];
  return fc.record({ ...fields, url, key, endpoint: fc.constant(`http://${own}`), isNewKey: fc.boolean(), isTakeBack: fc.boolean() });
}

test("no request causes a defect", async () => {
  const base = mkdtempSync(join(tmpdir(), "cfs-odd-"));
  onTestFinished(() => rmSync(base, { recursive: true, force: true }));
  const store = createServer((_, response) => response.writeHead(403).end()).listen(0, "127.0.0.1");
  await once(store, "listening");
  onTestFinished(() => void store.close());
  for (const name of ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"]) vi.stubEnv(name, "true");
  onTestFinished(() => void vi.unstubAllEnvs());
  const found = new Set<string>();
  const codes = new Set<string>();
  let doing = "the start";
  defects.onDefect = (defect) => found.add(`${doing}: ${defect.stack ?? ""}`);
  onTestFinished(() => void (defects.onDefect = null));

  mkdirSync(join(base, "d1"), { mode: 0o700 });
  const plain = { http: null, degraded: false, shardCount: 1, isScattered: false, labels: [], join: null, authoritySecret: null };
  const listen = { host: "127.0.0.1", port: 0 };
  await using stack = new AsyncDisposableStack();
  const options = { ...plain, data: [join(base, "d1")], listen, logLevel: "error" as const, isInit: true, home: base, advertise: [] };
  const server = await startServer(options, { writeLog: () => undefined });
  stack.defer(() => server.close());
  const [clock, patiently] = [systemClock(), { timeoutMs: 20_000 }];
  const who = { name: "odd", id: null };
  const node = await enrol({ clock }, server.address, parseToken(server.tokens?.nodeToken ?? ""), who, patiently);
  const security = clusterSecurity(clock, node.clusterId, node);
  const client = stack.use(await UnaryClient.open({ clock, security }, server.address, patiently));

  // A node that has joined would make later calls wait for it.
  const { shutdown: _, nodeJoin, ...admin } = adminService;
  for (const method of [admin, trustService, maintenanceService, { nodeJoin }].flatMap(Object.values) as AnyMethod[]) {
    const requests = fc.sample(
      requestsOf(method, base, `127.0.0.1:${(store.address() as AddressInfo).port}`),
      method === maintenanceService.rebuild ? 600 : 40,
    );
    for (const request of new Map(requests.map((one) => [JSON.stringify(one), one])).values()) {
      doing = `${method.path} ${JSON.stringify(request)}`;
      try {
        if (method.kind === "unary") await client.call(method, request, { timeoutMs: 5_000 });
        else await Array.fromAsync(client.stream(method, request, { timeoutMs: 5_000 }));
      } catch (reason) {
        if (!(reason instanceof CfsError)) throw reason;
        codes.add(reason.code);
      }
    }
  }
  expect([...found]).toEqual([]);
  expect([...codes]).toEqual(expect.arrayContaining(["INVALID", "NOT_FOUND", "CORRUPT"]));
  expect((await client.call(adminService.nodeList, {}, { timeoutMs: 20_000 })).nodes[0]?.isSelf).toBe(true);
});
