/** Tokens, certificates and revocation against a state in memory; time is moved by hand. */
import { randomFillSync, X509Certificate } from "node:crypto";
import { CfsError, tenantGrant } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { applyCommand, KvState, MemoryKv, rulesVersionMax } from "@cfs/namespace";
import type { ChangeTrust } from "@cfs/namespace";
import { clusterSecurity } from "@cfs/rpc";
import { createAuthority, createRequest, lifetimes, parseToken, validityOf } from "@cfs/trust";
import type { NodeSecrets } from "@cfs/trust";
import { beforeEach, expect, test } from "vitest";
import { ClusterTrust } from "./cluster-trust.ts";
import type { EnrolWish, IssuedCertificate } from "./cluster-trust.ts";
import { PeerCheck } from "./peer-check.ts";
import { revokeOnce } from "./trust-handlers.ts";

const random = { bytes: (target: Uint8Array) => randomFillSync(target) };
const clusterId = "0a".repeat(16);
const session = "/cfs.v1.Session/Stream";
const time = { isUnchecked: false };
let nowSec: number;
let doubtSec: number;
let trust: ClusterTrust;
let check: PeerCheck;

async function open(rulesVersion: number): Promise<void> {
  doubtSec = 0;
  time.isUnchecked = false;
  const bounds = () => ({ earliestMs: (nowSec - doubtSec) * 1000, latestMs: nowSec * 1000 });
  nowSec = 1_800_000_000;
  const clock = { wallTime: () => ({ sec: nowSec, nsec: 0 }), monotonicMs: () => nowSec * 1000, bounds };
  const state = new KvState(new MemoryKv());
  const run = async (command: Parameters<typeof applyCommand>[1]): Promise<ReturnType<typeof applyCommand>> =>
    applyCommand(state, command, { clientId: null, payloadIndex: null });
  await run({ type: "format", clusterId, shard: 0, shardCount: 1, drives: [], uid: 0, gid: 0, time: { sec: 0, nsec: 0 } });
  await run({ type: "raiseRules", version: rulesVersion });
  const authority = await createAuthority(random, clusterId, nowSec);
  const secrets: NodeSecrets = {
    version: 1,
    clusterId,
    nodeId: "01".repeat(16),
    key: "",
    certificate: "",
    authorities: [authority.certificate],
    authorityKey: null,
    gossipKey: "",
  };
  const log = {
    get book() {
      return state.trust();
    },
    rulesVersion,
    auditLine: () => null,
    run: (command: ChangeTrust) => run(command),
  };
  trust = new ClusterTrust({ log, clock, time, random, addresses: () => ["10.0.0.1:9400"] }, secrets, { keyOf: () => authority.key });
  check = new PeerCheck({ trust, clock, audit: { reject: () => undefined } });
}

beforeEach(() => open(rulesVersionMax));

async function enrol(text: string, changes: Partial<EnrolWish> = {}): Promise<IssuedCertificate> {
  const { secret, role } = parseToken(text);
  const { request } = await createRequest();
  return trust.enrol({ secret, role, name: "laptop", request, id: null, ...changes });
}

function newClientToken(...grants: ("admin" | "root")[]): Promise<{ readonly text: string }> {
  return trust.createToken("client", grants, lifetimes.token);
}

function refusal({ certificate }: IssuedCertificate, path = session): string {
  return check.meet(new X509Certificate(certificate), "peer").refusal(path)?.code ?? "welcome";
}

test("a token gives a certificate that the server welcomes", async () => {
  const { text } = await newClientToken("root");
  expect(parseToken(text).addresses).toEqual(["10.0.0.1:9400"]);
  const issued = await enrol(text);
  expect(issued.identity).toMatchObject({ role: "client", grants: ["root"] });
  expect([refusal(issued), refusal(issued, "/cfs.v1.Admin/Shutdown"), refusal(issued, "/cfs.v1.Raft/Stream")]).toEqual([
    "welcome",
    "NOT_PERMITTED",
    "NOT_PERMITTED",
  ]);
  expect(check.rejections).toMatchObject({ permission: 2, certificate: 0 });
});

test("of several machines with one token exactly one gets in", async () => {
  const { text } = await newClientToken();
  const results = await Promise.allSettled([1, 2, 3, 4].map(() => enrol(text)));
  const failures = results.flatMap((result) => (result.status === "rejected" ? [CfsError.from(result.reason).message] : []));
  expect(failures).toHaveLength(3);
  for (const failure of failures) expect(failure).toMatch(/^KEY_REJECTED: .*used already/);
  expect(trust.book.enrolments.size).toBe(1);
});

test("each token that is not right is rejected with the reason", async () => {
  const { text } = await newClientToken();
  await expect(enrol(text, { role: "node" })).rejects.toThrow(/^KEY_REJECTED: .*for a client/);
  await expect(enrol(text, { secret: new Uint8Array(20) })).rejects.toThrow(/^KEY_REJECTED: .*does not know/);
  nowSec += lifetimes.token;
  await expect(enrol(text)).rejects.toThrow(/^KEY_EXPIRED: .*ended at/);
  const revoked = await newClientToken();
  await trust.dropToken([...trust.book.tokens.keys()].at(-1)?.slice(0, 8) ?? "");
  await expect(enrol(revoked.text)).rejects.toThrow(/^KEY_REJECTED/);
});

test("a node token gives a node the id that it has", async () => {
  const { text } = await trust.createToken("node", [], lifetimes.token);
  const issued = await enrol(text, { id: "2b".repeat(16) });
  expect(issued.identity).toEqual({ role: "node", id: "2b".repeat(16), grants: [] });
  expect([
    refusal(issued, "/cfs.v1.Raft/Stream"),
    refusal(issued, "/cfs.v1.Drives/Stream"),
    refusal(issued, "/cfs.v1.Relay/Stream"),
  ]).toEqual(["welcome", "welcome", "NOT_PERMITTED"]);
  const second = await trust.createToken("node", [], lifetimes.token);
  await expect(enrol(second.text, { id: "2b".repeat(16) })).rejects.toThrow(/has this id/);
});

test("an expired certificate is good for a renewal, a revoked one for nothing", async () => {
  const issued = await enrol((await newClientToken()).text);
  const peer = check.meet(new X509Certificate(issued.certificate), "peer");
  nowSec += lifetimes.client;
  const renewal = "/cfs.v1.Trust/Renew";
  expect([refusal(issued), refusal(issued, renewal), peer.farewell()]).toEqual(["KEY_EXPIRED", "welcome", null]);
  const renewed = await trust.renew(issued.identity, (await createRequest()).request);
  expect(refusal(renewed)).toBe("welcome");
  const revoked = await trust.revoke("laptop");
  expect(await revokeOnce(trust, "laptop", [])).toEqual(revoked);
  await expect(revokeOnce(trust, "lapdog", [])).rejects.toThrow(/^NOT_FOUND/);
  expect([refusal(renewed), refusal(renewed, renewal), peer.farewell()?.code]).toEqual(["KEY_REVOKED", "KEY_REVOKED", "KEY_REVOKED"]);
  await expect(trust.renew(issued.identity, (await createRequest()).request)).rejects.toThrow(/^KEY_REVOKED/);
});

test("without the key of the authority nothing is issued", async () => {
  const { text } = await newClientToken();
  const locked = new ClusterTrust(
    {
      log: { book: trust.book, auditLine: () => null, run: () => Promise.resolve({ errno: 0 }) },
      clock: { wallTime: () => ({ sec: nowSec, nsec: 0 }) },
      random,
      addresses: () => [],
    },
    trust.secrets,
    { keyOf: () => null },
  );
  const { secret } = parseToken(text);
  const { request } = await createRequest();
  await expect(locked.enrol({ secret, role: "client", name: "", request, id: null })).rejects.toThrow(/^ACCESS_DENIED: .*locked/);
});

test("a node that knows nobody yet lets other nodes in, and nobody else", async () => {
  const log = { book: new KvState(new MemoryKv()).trust(), auditLine: () => null, run: () => Promise.resolve({ errno: 0 }) };
  const clock = { wallTime: () => ({ sec: nowSec, nsec: 0 }) };
  const newcomer = new ClusterTrust({ log, clock, random, addresses: () => [] }, trust.secrets, { keyOf: () => null });
  const id = "ab".repeat(16);
  expect(newcomer.standing({ role: "node", id, grants: [] })).toBeNull();
  expect(newcomer.standing({ role: "client", id, grants: [] })?.code).toBe("KEY_REJECTED");
  await enrol((await newClientToken()).text);
  expect(trust.standing({ role: "node", id, grants: [] })?.code).toBe("KEY_REJECTED");
});

test("a renewed certificate keeps its tenant, and ends with it", async () => {
  const limits = { bytesPerSec: 0, opsPerSec: 0, weight: 0, latencyMs: 0 };
  const tenant = { id: "a".repeat(32), name: "a", root: 131_072 as InodeNumber, path: "/a", createdSec: 1, ...limits };
  const grant = tenantGrant(tenant.id);
  await trust.change({ kind: "addTenant", tenant });
  await expect(trust.createToken("client", ["admin", grant], lifetimes.token)).rejects.toThrow("cannot have the grant admin");
  const { identity } = await enrol((await trust.createToken("client", ["ids:1000-1999", grant], lifetimes.token)).text);
  const renewed = await trust.renew({ ...identity, grants: [] }, (await createRequest()).request);
  expect(new X509Certificate(renewed.certificate).subjectAltName).toContain(grant);
  expect([refusal(renewed), refusal(renewed, "/cfs.v1.Admin/Status")]).toEqual(["welcome", "NOT_PERMITTED"]);
  await trust.change({ kind: "dropTenant", id: tenant.id });
  expect(refusal(renewed)).toBe("KEY_REVOKED");
});

const yearSec = 365 * 86_400;

async function renewedFrom({ identity, certificate }: IssuedCertificate): Promise<IssuedCertificate> {
  return trust.renew(identity, (await createRequest()).request, validityOf(certificate));
}

async function newNode(): Promise<IssuedCertificate> {
  return enrol((await trust.createToken("node", [], lifetimes.token)).text);
}

test("after years a certificate renews, also when answers get lost, until its owner has used a newer one", async () => {
  const [client, node] = [await enrol((await newClientToken()).text), await newNode()];
  nowSec += 11 * yearSec;
  for (const [old, path] of [
    [client, "/cfs.v1.Trust/Renew"],
    [node, "/cfs.v1.Raft/Stream"],
  ] as const) {
    await renewedFrom(old);
    const next = await renewedFrom(old);
    expect(refusal(old, path)).toBe("welcome");
    await renewedFrom(next);
    expect([refusal(old, path), refusal(next, path)]).toEqual(["KEY_EXPIRED", "welcome"]);
  }
});

test("a client refuses a server only if its certificate had ended when the own one was issued", async () => {
  const [client, node] = [await enrol((await newClientToken()).text), await newNode()];
  const meeting = (own: IssuedCertificate, server: IssuedCertificate, sec: number) => () =>
    clusterSecurity({ wallTime: () => ({ sec, nsec: 0 }) }, clusterId, { ...trust.secrets, certificate: own.certificate }).check([
      new X509Certificate(server.certificate),
    ]);
  const rightSec = nowSec;
  for (const years of [-20, 20]) expect(meeting(client, node, rightSec + years * yearSec)).not.toThrow();
  nowSec = rightSec - yearSec;
  expect(meeting(client, await renewedFrom(node), rightSec)).not.toThrow();
  nowSec = rightSec + yearSec;
  const later = await renewedFrom(client);
  expect(meeting(later, node, rightSec)).not.toThrow();
  expect(meeting(later, node, nowSec)).toThrow(/^KEY_EXPIRED/);
});

test("during a held upgrade, no change after a jump of the clocks ends an enrolment, and tokens still end", async () => {
  await open(10);
  const before = await enrol((await newClientToken()).text);
  doubtSec = 90 * 86_400;
  nowSec += doubtSec;
  await trust.revoke((await enrol((await newClientToken()).text)).identity.id);
  await expect(trust.change({ kind: "login", step: { kind: "revokePerson", subject: "ada" } })).rejects.toThrow("end too early");
  expect(await trust.change({ kind: "login", step: { kind: "denyPerson", subject: "ada" } })).toBeNull();
  const { text } = await newClientToken();
  nowSec += lifetimes.token;
  await expect(enrol(text)).rejects.toThrow(/^KEY_EXPIRED/);
  nowSec -= doubtSec;
  expect(refusal(before)).toBe("welcome");
});

test("a server that has not heard the time of the cluster refuses only what has surely ended", async () => {
  const old = await enrol((await newClientToken()).text);
  nowSec += lifetimes.client;
  const good = await enrol((await newClientToken()).text);
  const revoked = await enrol((await newClientToken()).text);
  await trust.revoke(revoked.identity.id);
  doubtSec = 90 * 86_400;
  nowSec += doubtSec;
  expect(refusal(good)).toBe("KEY_EXPIRED");
  time.isUnchecked = true;
  expect([refusal(old), refusal(good), refusal(revoked)]).toEqual(["KEY_EXPIRED", "welcome", "KEY_REVOKED"]);
});
