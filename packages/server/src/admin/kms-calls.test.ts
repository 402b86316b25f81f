import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { errnoByCode, systemRandom, tenantGrant } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { applyCommand, KvState, MemoryKv, rulesWithNamedKeys } from "@cfs/namespace";
import type { Command, NamedKeyRecord, TrustChange } from "@cfs/namespace";
import type { CallContext } from "@cfs/rpc";
import { expect, onTestFinished, test } from "vitest";
import { withKmsSecrets } from "../trust/kms-secrets.ts";
import { kmsCalls, sealedNamedKeys } from "./kms-calls.ts";

const tenantId = "a".repeat(32);
const secretsOf = (digits: string): string[] => Array.from(digits, (digit) => digit.repeat(64));

function caller(grants: readonly string[], role: "client" | "node" = "client", isForwarded = false): CallContext {
  return { signal: new AbortController().signal, peer: "peer", isForwarded, identity: { role, id: tenantId, grants } };
}

const admin = caller(["admin", "root"]);

function cluster(version = rulesWithNamedKeys) {
  const [state, home] = [new KvState(new MemoryKv()), mkdtempSync(join(tmpdir(), "cfs-kms-"))];
  onTestFinished(() => rmSync(home, { recursive: true }));
  const run = (command: Command): number => applyCommand(state, command, { clientId: null, payloadIndex: null }).errno;
  const change = (one: TrustChange): number => run({ type: "changeTrust", nowSec: 5, change: one });
  run({ type: "format", clusterId: "c".repeat(32), shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 1, nsec: 0 } });
  run({ type: "raiseRules", version });
  const limits = { bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
  change({ kind: "addTenant", tenant: { id: tenantId, name: "a", root: 9 as InodeNumber, path: "/a", createdSec: 1, ...limits } });
  const [file, book] = [join(home, "secret"), () => state.trust()];
  writeFileSync(file, "the first secret");
  const store = async (key: NamedKeyRecord) => expect(change({ kind: "setNamedKey", key })).toBe(0);
  const inner = {
    ...kmsCalls({ book, store, nowSec: () => 5, isUpgraded: () => version >= rulesWithNamedKeys }),
    keyFetch: async (_request: unknown, _context: CallContext) => ({
      version: "1",
      keys: [],
      tenants: [],
      named: { keys: sealedNamedKeys(book()) },
    }),
  };
  const serverOf = (clusterId: string) => withKmsSecrets({ random: systemRandom(), audit: null }, { home, clusterId, file }, inner);
  const calls = serverOf("c");
  const add = (mode: string, digits: string, more = {}, who = admin) =>
    calls.kmsAdd({ name: "k", tenant: "", mode, key: secretsOf(digits), ...more }, who);
  /** The first digit of each secret that a gateway gets. */
  const fetched = async (who = admin, server = calls) =>
    (await server.keyFetch({ version: "" }, who)).named.keys.map(({ versions }) => versions.map(({ secret }) => secret[0] ?? "-").join(""));
  return { calls, add, fetched, change, book, file, serverOf };
}

test("versions are only added, and an old key file does not become the newest", async () => {
  const { calls, add, fetched, change, book } = cluster();
  await expect(add("rotate", "1")).rejects.toThrow("no key called k");
  for (const [mode, digits, result] of [
    ["create", "1", "1"],
    ["create", "1", "1"],
    ["rotate", "2", "12"],
    ["import", "1", "12"],
    ["import", "0", "102"],
    ["import", "23", "1023"],
  ] as const) {
    await add(mode, digits);
    expect(await fetched()).toEqual([result]);
  }
  await expect(calls.kmsCheck({ name: "k", tenant: "", mode: "create" }, admin)).rejects.toThrow("already");
  await expect(add("import", "2", { name: "twin" })).rejects.toThrow("already, as k");
  await expect(add("create", "5", { name: "a b" })).rejects.toThrow("the name of a key");
  await expect(add("rotate", "z")).rejects.toThrow("64 hex digits");
  await expect(add("import", "", { key: Array.from({ length: 199 }, (_, index) => `${index}`.padStart(64, "f")) })).rejects.toThrow(
    "200 versions",
  );
  const key = book().namedKeys.get("/k") as NamedKeyRecord;
  expect(JSON.stringify([key, await calls.kmsList({}, admin)])).not.toContain("1".repeat(64));
  for (const versions of [key.versions.slice(1), []])
    expect(change({ kind: "setNamedKey", key: { ...key, versions } })).toBe(errnoByCode.BUSY);
  await expect(calls.kmsRemove({ name: "k", tenant: "" }, admin)).rejects.toThrow("is enabled");
  await calls.kmsSet({ name: "k", tenant: "", isDisabled: true }, admin);
  expect(await fetched()).toEqual(["----"]);
  await calls.kmsRemove({ name: "k", tenant: "" }, admin);
  expect(await fetched()).toEqual([]);
  const held = cluster(rulesWithNamedKeys - 1);
  expect(held.change({ kind: "setNamedKey", key })).toBe(errnoByCode.NOT_SUPPORTED);
  await expect(held.calls.kmsCheck({ name: "k", tenant: "", mode: "create" }, admin)).rejects.toThrow("this release on all servers");
});

test("a tenant reaches only its own keys, which outlive it", async () => {
  const { calls, add, fetched, change } = cluster();
  const own = caller([`tenant-admin:${tenantId}`]);
  await add("create", "1");
  await add("create", "2", { tenant: "a" }, own);
  await expect(add("rotate", "3", {}, own)).rejects.toThrow("another tenant");
  await expect(calls.kmsSet({ name: "k", tenant: "", isDisabled: true }, own)).rejects.toThrow("another tenant");
  for (const isForwarded of [false, true])
    expect(await fetched(caller(["root", tenantGrant(tenantId)], "client", isForwarded))).toEqual(["2"]);
  expect(await fetched(caller([], "node", true))).toEqual(["-", "-"]);
  await expect(fetched(caller([], "node"))).rejects.toThrow("only a gateway");
  change({ kind: "dropTenant", id: tenantId });
  await add("rotate", "3", { tenant: `removed:${tenantId}` });
  expect(await fetched()).toEqual(["1", "23"]);
});

test("a restored cluster opens a key with the old secret of the authority, or after an import", async () => {
  const { add, fetched, file, serverOf } = cluster();
  await add("create", "1");
  expect(await fetched(admin, serverOf("restored"))).toEqual(["1"]);
  writeFileSync(file, "another secret");
  expect(await fetched()).toEqual(["-"]);
  await add("import", "1");
  expect(await fetched()).toEqual(["1"]);
});
