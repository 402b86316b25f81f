import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { AdminService, GatewayKey, KeyCreateRequest } from "@cfs/api";
import { systemRandom, tenantGrant } from "@cfs/core";
import type { CallContext, Handlers } from "@cfs/rpc";
import { expect, onTestFinished, test } from "vitest";
import { withKeySecrets } from "./key-secrets.ts";

const [a, b] = ["a".repeat(32), "b".repeat(32)];
const plain = { name: "", uid: 1, gid: 1, groups: [], isReadOnly: false };
const wish = (tenant = ""): KeyCreateRequest => ({ ...plain, tenant, accessKey: "", key: "" });

function caller(role: "client" | "node", grants: readonly string[] = ["root"], isForwarded = false): CallContext {
  return { signal: new AbortController().signal, peer: "peer", isForwarded, identity: { role, id: a, grants } };
}

/** A server with certificates, before a coordinator that takes the name of a tenant for its id. */
function server() {
  const home = mkdtempSync(join(tmpdir(), "cfs-keys-"));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const file = join(home, "secret");
  writeFileSync(file, "the first secret\n");
  const [keys, seen]: [GatewayKey[], unknown[]] = [[], []];
  const tenants = [a, b].map((id) => ({ id, root: 2, bytesPerSec: 0, opsPerSec: 0 }));
  const inner: Pick<Handlers<AdminService>, "keyCreate" | "keyRevoke" | "keyFetch"> = {
    keyCreate: async (request) => {
      const key = { ...plain, accessKey: request.accessKey, tenant: request.tenant, createdSec: 1 };
      keys.push({ key, tenantId: request.tenant, secretKey: "", sealed: request.key });
      seen.push(request);
      return { key, secretKey: "" };
    },
    keyRevoke: (request) => Promise.reject(new Error(`${seen.push(request)}`)),
    keyFetch: async () => ({ version: "1", keys, tenants }),
  };
  const parts = { random: systemRandom(), audit: { write: async (fact: unknown) => void seen.push(fact) } };
  const calls = withKeySecrets(parts, { home, clusterId: a, file }, inner);
  const secretsFor = async (who: CallContext) => (await calls.keyFetch({ version: "" }, who)).keys.map(({ secretKey }) => secretKey);
  const create = async (tenant = "") => (await calls.keyCreate(wish(tenant), caller("client"))).secretKey;
  return { calls, file, keys, seen, secretsFor, create, locked: withKeySecrets(parts, { home, clusterId: a, file: null }, inner) };
}

test("a gateway gets the secrets, that of a tenant only its own, and a node none", async () => {
  const { calls, seen, secretsFor, create } = server();
  const secrets = [await create(), await create(a), await create(b)];
  expect(await secretsFor(caller("client"))).toEqual(secrets);
  for (const isForwarded of [false, true])
    expect(await secretsFor(caller("client", ["root", tenantGrant(a)], isForwarded))).toEqual([secrets[1]]);
  expect(await secretsFor(caller("node", [], true))).toEqual(["", "", ""]);
  await expect(secretsFor(caller("node"))).rejects.toThrow("only a gateway");
  await expect(calls.keyRevoke({ accessKey: secrets[0] ?? "" }, caller("client"))).rejects.toThrow("begins with CFS");
  // The second call of the tenant has got the same, and has no line.
  expect(JSON.stringify(seen).match(/\d of \d secrets/g)).toEqual(["3 of 3 secrets", "1 of 1 secrets"]);
  for (const secret of secrets) expect(JSON.stringify(seen)).not.toContain(secret);
});

test("a secret opens only under its own id, and while the file has the line that sealed it", async () => {
  const { file, keys, secretsFor, create, locked } = server();
  const old = await create();
  appendFileSync(file, "the second secret\n");
  const next = await create();
  const [first, second] = keys as [GatewayKey, GatewayKey];
  keys.push({ ...first, sealed: second.sealed }, { ...first, sealed: "damaged" });
  expect(await secretsFor(caller("client"))).toEqual([old, next, "", ""]);
  writeFileSync(file, "the second secret\n");
  expect(await secretsFor(caller("client"))).toEqual(["", next, "", ""]);
  rmSync(file);
  expect(await secretsFor(caller("client"))).toEqual(["", "", "", ""]);
  await expect(locked.keyCreate(wish(), caller("client"))).rejects.toThrow("without the secret of the authority");
});
