/** A node of a cluster from its first start: files, restarts, and a second node that enrols. */
import { chmodSync, mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { trustService } from "@cfs/api";
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import { applyCommand, KvState, MemoryKv } from "@cfs/namespace";
import { plainText } from "@cfs/storage";
import { RpcServer, serveUnary } from "@cfs/rpc";
import {
  createAuthority,
  createRequest,
  CredentialStore,
  decodeNodeSecrets,
  encodeNodeSecrets,
  formatToken,
  lifetimes,
  makeVoucher,
  parseToken,
  validityOf,
  verifyAudit,
} from "@cfs/trust";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { shipAudit } from "./audit-shipper.ts";
import { keepSecrets, readSecrets } from "./authority-secret.ts";
import { enrolNode } from "./enrol-node.ts";
import { NodeTrust } from "./node-trust.ts";
import type { FirstTokens, NodeTrustOptions, NodeTrustParts } from "./node-trust.ts";
import { trustHandlers } from "./trust-handlers.ts";

const clusterId = "0a".repeat(16);
const nodeId = "01".repeat(16);
const patiently = { timeout: 30_000 };
let home: string;
let drives: string[];
let parts: NodeTrustParts;
let options: NodeTrustOptions;

beforeEach(() => {
  const folder = mkdtempSync(join(tmpdir(), "cfs-node-trust-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  home = join(folder, "home");
  drives = ["d1", "d2"].map((name) => join(folder, name));
  for (const path of [home, ...drives]) mkdirSync(path);
  for (const path of drives) writeFileSync(join(path, "identity.json"), "{}");
  const state = new KvState(new MemoryKv());
  const context = { clientId: null, payloadIndex: null };
  applyCommand(
    state,
    { type: "format", clusterId, shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 0, nsec: 0 } },
    context,
  );
  const log = {
    get book() {
      return state.trust();
    },
    auditLine: (node: string, seq: number) => state.auditLine(node, seq),
    run: async (command: Parameters<typeof applyCommand>[1]) => applyCommand(state, command, context),
  };
  parts = { log, keys: plainText, clock: systemClock(), random: systemRandom(), logger: silentLogger, paths: () => drives };
  options = { clusterId, nodeId, isInit: false, home, authoritySecret: null, advertise: [] };
});

async function open(changes: Partial<NodeTrustOptions> = {}): Promise<NodeTrust | null> {
  const trust = await NodeTrust.open(parts, { ...options, ...changes });
  onTestFinished(() => trust?.close());
  return trust;
}

async function serve(trust: NodeTrust): Promise<{ readonly rpc: RpcServer } & Partial<FirstTokens>> {
  const { clock } = parts;
  const rpc = await RpcServer.listen(
    { clock, security: trust.check },
    { host: "127.0.0.1", port: 0 },
    {
      onConnection: (connection) => void connection.close(),
      routes: serveUnary({ clock }, trustService, trustHandlers({ trust, mounts: () => [] })),
      closeTimeoutMs: 300,
    },
  );
  onTestFinished(() => rpc.close());
  return { rpc, ...(await trust.serve(rpc)) };
}

test("a node belongs to no cluster until somebody makes one", async () => {
  expect(await open()).toBeNull();
  const trust = await open({ isInit: true });
  const { clientToken, nodeToken } = await serve(trust as NodeTrust);
  expect([clientToken, nodeToken].map((text) => parseToken(text ?? "").role)).toEqual(["client", "node"]);
  await expect(open({ isInit: true })).rejects.toThrow(/^EXISTS/);
  const again = await open();
  expect(again?.cluster.isUnlocked).toBe(true);
  expect((await serve(again as NodeTrust)).clientToken).toBeUndefined();
});

test("only the user of the server can read its secrets, and the key of the authority needs another one", async () => {
  await open({ isInit: true });
  const path = join(drives[0] as string, "secrets.json");
  expect(statSync(path).mode & 0o777).toBe(0o600);
  const text = readFileSync(path, "utf8");
  expect(text.match(/PRIVATE KEY/g)).toHaveLength(2);
  rmSync(join(home, ".cfs"), { recursive: true });
  expect((await open())?.cluster.isUnlocked).toBe(false);
  const wrong = join(home, "wrong");
  writeFileSync(wrong, "another secret");
  await expect(open({ authoritySecret: wrong })).rejects.toThrow(/^KEY_REJECTED/);
});

test("a drive without the secrets gets them; damaged ones never open the server to everybody", async () => {
  await open({ isInit: true });
  const [one, other] = drives.map((path) => join(path, "secrets.json")) as [string, string];
  rmSync(one);
  await open();
  expect(readFileSync(one, "utf8")).toBe(readFileSync(other, "utf8"));
  for (const path of [one, other]) writeFileSync(path, "{");
  await expect(open()).rejects.toThrow(/^CORRUPT/);
});

test("the user of the server may manage the cluster, also after the certificate was lost", async () => {
  const trust = (await open({ isInit: true })) as NodeTrust;
  await serve(trust);
  const store = new CredentialStore(home);
  const first = store.load(clusterId);
  expect(first?.grants).toEqual(["admin", "root"]);
  await serve(trust);
  expect(store.load(clusterId)?.id).toBe(first?.id);
  chmodSync(store.pathOf(clusterId), 0o600);
  rmSync(store.pathOf(clusterId));
  await serve(trust);
  expect(store.load(clusterId)?.id).not.toBe(first?.id);
});

test("a second node gets what it needs for a token, over the network", async () => {
  const trust = (await open({ isInit: true })) as NodeTrust;
  const { rpc } = await serve(trust);
  const token = parseToken((await trust.cluster.createToken("node", [], lifetimes.token)).text);
  const node = { token, nodeId: "02".repeat(16), name: "second" };
  const { secrets, addresses } = await enrolNode(parts, rpc.address, node, { timeoutMs: 10_000 });
  expect(addresses).toEqual([`127.0.0.1:${rpc.address.port}`]);
  expect(secrets).toMatchObject({ clusterId, nodeId: node.nodeId, gossipKey: trust.cluster.secrets.gossipKey });
  expect(secrets.authorityKey).toEqual(trust.cluster.secrets.authorityKey);
  expect(decodeNodeSecrets(encodeNodeSecrets(secrets), "x")).toEqual(secrets);
  await expect(enrolNode(parts, rpc.address, { ...node, nodeId: "03".repeat(16) }, { timeoutMs: 10_000 })).rejects.toThrow(/used already/);
  expect(trust.check.rejections.certificate).toBe(1);
  await expect(trust.cluster.revoke("second")).rejects.toThrow("is a server");
  expect((await trust.cluster.revoke(node.nodeId)).revokedSec).not.toBeNull();
  await trust.audit.close();
  const log = readFileSync(join(drives[1] as string, "audit.log"), "utf8");
  expect(verifyAudit(log).brokenLine).toBeNull();
  expect(log).toContain("used already");
});

test("the secret of the authority goes only to a node whose token was vouched for with it", async () => {
  const trust = (await open({ isInit: true })) as NodeTrust;
  const { rpc } = await serve(trust);
  const place = { home, clusterId, file: null };
  const [older = ""] = await readSecrets(place);
  await keepSecrets(place, ["the newest secret"]);
  const nowSec = systemClock().wallTime().sec;
  let count = 10;
  const given = async (vouch: ((secret: Uint8Array) => Uint8Array) | null): Promise<readonly string[]> => {
    const plain = parseToken((await trust.cluster.createToken("node", [], lifetimes.token)).text);
    const token = vouch === null ? plain : parseToken(formatToken({ ...plain, voucher: vouch(plain.secret) }));
    const node = { token, nodeId: String(count++).repeat(16), name: "next" };
    return (await enrolNode(parts, rpc.address, node, { timeoutMs: 10_000 })).authoritySecrets;
  };
  expect(await given(null)).toEqual([]);
  expect(await given((secret) => makeVoucher(older, secret, nowSec + 600))).toEqual([]);
  expect(await given((secret) => makeVoucher("the newest secret", secret, nowSec - 1))).toEqual([]);
  expect(await given(() => makeVoucher("the newest secret", new Uint8Array(20), nowSec + 600))).toEqual([]);
  expect(await trust.audit.text()).not.toContain("get authority secret");
  expect(await given((secret) => makeVoucher("the newest secret", secret, nowSec + 600))).toEqual([older, "the newest secret"]);
  expect(await trust.audit.text()).toContain("get authority secret");
});

test("the server renews the certificate of its user, which root only reads", async () => {
  let aheadSec = 0;
  parts = { ...parts, clock: { ...systemClock(), wallTime: () => ({ sec: systemClock().wallTime().sec + aheadSec, nsec: 0 }) } };
  await serve((await open({ isInit: true })) as NodeTrust);
  const store = new CredentialStore(home);
  const first = store.load(clusterId);
  aheadSec = lifetimes.client;
  await expect.poll(() => store.load(clusterId)?.certificate, { timeout: 20_000 }).not.toBe(first?.certificate);
  expect(store.load(clusterId)?.id).toBe(first?.id);
});

test("a node without the secret of the authority renews its certificate at another one", async () => {
  const first = (await open({ isInit: true })) as NodeTrust;
  const { rpc, nodeToken = "" } = await serve(first);
  const second = "02".repeat(16);
  const { secrets } = await enrolNode(
    parts,
    rpc.address,
    { token: parseToken(nodeToken), nodeId: second, name: "second" },
    { timeoutMs: 10_000 },
  );
  writeFileSync(join(home, "secrets.json"), encodeNodeSecrets(secrets));
  writeFileSync(join(home, "identity.json"), "{}");
  const log = { ...parts.log, others: ["127.0.0.1:1", `127.0.0.1:${rpc.address.port}`] };
  const versions: unknown[] = [];
  for (const days of [19, 21]) {
    const clock = { ...systemClock(), wallTime: () => ({ sec: systemClock().wallTime().sec + days * 86_400, nsec: 0 }) };
    const trust = await NodeTrust.open(
      { ...parts, log, clock, paths: () => [home] },
      { ...options, nodeId: second, home: join(home, "other") },
    );
    await serve(trust as NodeTrust);
    if (days > 20) await expect.poll(() => trust?.cluster.secrets.version, patiently).toBe(2);
    versions.push([trust?.cluster.isUnlocked, trust?.cluster.secrets.version]);
    await trust?.close();
  }
  expect(versions).toEqual([
    [false, 1],
    [false, 2],
  ]);
});

test("a drive that comes later gets the whole audit log, and no link on a drive is followed", async () => {
  const later = drives.pop() as string;
  const trust = (await open({ isInit: true })) as NodeTrust;
  const fact = { who: "test", did: "something", object: "", result: "ok" };
  drives.push(later);
  await trust.audit.write(fact);
  await trust.spread();
  expect(verifyAudit(readFileSync(join(later, "audit.log"), "utf8"))).toMatchObject({ brokenLine: null, place: { seq: 2 } });
  const victim = join(home, "victim");
  writeFileSync(victim, "");
  rmSync(join(later, "audit.log"));
  for (const name of ["audit.log", "secrets.json.tmp"]) symlinkSync(victim, join(later, name));
  await trust.audit.write(fact);
  await trust.spread();
  expect(readFileSync(victim, "utf8")).toBe("");
});

test("a strict audit log refuses what no drive takes, and goes on with an unbroken chain", async () => {
  const { audit } = (await open({ isInit: true, isAuditStrict: true })) as NodeTrust;
  const fact = { who: "test", did: "something", object: "", result: "ok" };
  for (const drive of drives) renameSync(drive, `${drive}.gone`);
  await expect(audit.write(fact)).rejects.toThrow(/no drive takes the audit log/);
  for (const drive of drives) renameSync(`${drive}.gone`, drive);
  await audit.write(fact);
  expect(verifyAudit(await audit.text())).toMatchObject({ brokenLine: null, place: { seq: 2 } });
});

test("a rotation waits for machines that are behind, and never locks out a node", async () => {
  const { rotation, cluster } = (await open({ isInit: true })) as NodeTrust;
  const { request } = await createRequest();
  await cluster.admit({ role: "client", id: "0c".repeat(16), grants: [] }, "laptop", request);
  const first = cluster.label;
  await expect(rotation.switchTo("new", true)).rejects.toThrow(/only one authority/);
  const [one, other] = [await createAuthority(parts.random, clusterId, 2e9), await createAuthority(parts.random, clusterId, 2e9)];
  await expect(rotation.add({ ...one, key: other.key })).rejects.toThrow(/^INVALID/);
  await rotation.add(null);
  const added = cluster.label;
  await rotation.add(null);
  expect(cluster.label).toBe(added);
  await expect(rotation.switchTo("new", true)).rejects.toThrow(/has not reached node 01010101/);
  await cluster.renew({ role: "node", id: nodeId, grants: [] }, request);
  await expect(rotation.switchTo("new", false)).rejects.toThrow(/has not reached client 0c0c0c0c \(laptop\)/);
  await rotation.switchTo("new", true);
  await rotation.switchTo("new", false);
  expect(cluster.keyring[0].isNew).toBe(true);
  // A node with an old copy of the keyring cannot issue from it.
  await expect(cluster.change({ kind: "renew", id: nodeId, untilSec: 4e9, keyring: first })).rejects.toThrow(/^AGAIN/);
  await cluster.renew({ role: "node", id: nodeId, grants: [] }, request);
  for (let count = 0; count < 2; count++) await rotation.retire(true);
  expect(cluster.keyring).toHaveLength(1);
});

test("servers and their user come back after a clock has deleted all enrolments by the old rules", async () => {
  const [member, removed, revoked, stranger] = ["02", "03", "04", "05"].map((digits) => digits.repeat(16)) as [
    string,
    string,
    string,
    string,
  ];
  const before = (await open({ isInit: true })) as NodeTrust;
  await serve(before);
  await before.audit.write({ who: "admin", did: "revoke", object: `node ${revoked.slice(0, 8)}`, result: "ok" });
  await shipAudit(before.audit, before.cluster);
  await before.close();
  await parts.log.run({ type: "changeTrust", nowSec: 4e9, change: { kind: "renew", id: nodeId, untilSec: 0, keyring: "" } });
  expect(parts.log.book.enrolments.size).toBe(0);
  const nodes = [nodeId, member, removed, revoked].map((id) => ({ id, state: id === removed ? ("removed" as const) : ("ok" as const) }));
  Object.assign(parts.log, { nodes, rulesVersion: 10 });
  const trust = (await open()) as NodeTrust;
  await serve(trust);
  const codes = [member, removed, revoked, stranger].map((id) => trust.cluster.standing({ role: "node", id, grants: [] })?.code);
  expect(codes).toEqual([undefined, "KEY_REVOKED", "KEY_REVOKED", "KEY_REJECTED"]);
  const store = new CredentialStore(home);
  await expect.poll(() => parts.log.book.enrolments.get(store.load(clusterId)?.id ?? "")?.grants, patiently).toEqual(["admin", "root"]);
});

test("by the old rules too, a start with a wrong clock ends no enrolment, and the next one heals the certificate", async () => {
  Object.assign(parts.log, { rulesVersion: 10 });
  const first = (await open({ isInit: true })) as NodeTrust;
  await first.cluster.admit({ role: "client", id: "0c".repeat(16), grants: [] }, "laptop", (await createRequest()).request);
  for (const sec of [4e9, 2e9]) {
    parts = { ...parts, clock: systemClock(() => ({ sec, nsec: 0 })) };
    const { cluster } = (await open()) as NodeTrust;
    expect([validityOf(cluster.secrets.certificate).fromSec, cluster.book.enrolments.size]).toEqual([sec, 2]);
  }
});

test("a node that was away asks another one about servers that it does not know, and lets new clients wait", async () => {
  const first = (await open({ isInit: true })) as NodeTrust;
  const { rpc } = await serve(first);
  const book = structuredClone(parts.log.book);
  const nodes = ["02", "03"].map((digits) => ({ role: "node" as const, id: digits.repeat(16), grants: [] }));
  for (const node of nodes) await first.cluster.admit(node, "later", (await createRequest()).request);
  await first.cluster.revoke("03".repeat(16));
  parts = { ...parts, log: { ...parts.log, book, others: ["127.0.0.1:1"] } };
  const away = (await open({ seeds: [rpc.address] })) as NodeTrust;
  await serve(away);
  const { cluster } = away;
  await expect.poll(() => nodes.map((node) => cluster.standing(node)?.code), patiently).toEqual([undefined, "KEY_REJECTED"]);
  const client = { identity: { role: "client" as const, id: "0c".repeat(16), grants: [] }, untilSec: 4e9 };
  expect([0, 3e9].map((fromSec) => cluster.refusalOf({ ...client, fromSec }, false)?.code)).toEqual(["KEY_REJECTED", "UNREACHABLE"]);
});

test("a new authority replaces one whose secret is lost, and serves clients once all servers trust it", async () => {
  await open({ isInit: true });
  rmSync(join(home, ".cfs"), { recursive: true });
  Object.assign(parts.log, { nodes: [{ id: nodeId, state: "ok" }] });
  const trust = (await open()) as NodeTrust;
  const { cluster, rotation } = trust;
  const { certificate } = cluster.secrets;
  await expect(rotation.add(null)).rejects.toThrow(/locked/);
  await rotation.add(null, true);
  expect(cluster.isUnlocked).toBe(false);
  await serve(trust);
  await expect.poll(() => new CredentialStore(home).load(clusterId)?.authorities.length, patiently).toBe(2);
  expect(cluster.secrets.certificate).toBe(certificate);
  await rotation.switchTo("new", false);
  await expect.poll(() => cluster.secrets.certificate, patiently).not.toBe(certificate);
  expect(validityOf(cluster.keyring[0].certificate).untilSec).toBeGreaterThan(cluster.nowSec + 99 * 365 * 86_400);
});
