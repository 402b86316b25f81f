/** What the authority issues, and how each certificate that is not right is rejected. */
import "reflect-metadata";
import { createPublicKey, randomFillSync, X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import { BasicConstraintsExtension, Pkcs10CertificateRequestGenerator, SubjectAlternativeNameExtension } from "@peculiar/x509";
import { beforeAll, expect, test } from "vitest";
import { createRequest, fingerprintOf, issueCertificate } from "./certificates.ts";
import type { NamedIdentity } from "./identity.ts";
import { judgeCertificate } from "./judge.ts";
import type { JudgeOptions } from "./judge.ts";
import { lifetimes } from "./lifetimes.ts";
import { isDue, validityOf } from "./validity.ts";
import { TestAuthority } from "./testing/index.ts";

const random = { bytes: (target: Uint8Array) => randomFillSync(target) };
const clusterId = "0a".repeat(16);
const id = "1b".repeat(16);
const nowSec = 1_800_000_000;
const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
let authority: TestAuthority;
let other: TestAuthority;

beforeAll(async () => {
  authority = await TestAuthority.create(random, clusterId, nowSec);
  other = await TestAuthority.create(random, clusterId, nowSec);
});

function judge(certificate: string, changes: Partial<JudgeOptions> = {}): ReturnType<typeof judgeCertificate> | string {
  const authorities = [new X509Certificate(authority.own.certificate)];
  try {
    return judgeCertificate(new X509Certificate(certificate), { clusterId, authorities, actsAs: "client", ...changes });
  } catch (reason) {
    return CfsError.from(reason).message;
  }
}

test("a certificate names its owner, role and grants", async () => {
  const { certificate } = await authority.issue("client", id, ["admin", "root"]);
  expect(judge(certificate)).toEqual({
    identity: { role: "client", id, grants: ["admin", "root"] },
    fromSec: nowSec,
    untilSec: nowSec + lifetimes.client,
  });
  const parsed = new X509Certificate(certificate);
  expect([parsed.ca, parsed.serialNumber.length]).toEqual([false, 32]);
  expect(fingerprintOf(certificate)).toMatch(/^[0-9a-f]{64}$/);
});

test("a node acts as server and as client, a client only as client", async () => {
  const node = (await authority.issue("node", id)).certificate;
  const client = (await authority.issue("client", id)).certificate;
  expect([judge(node), judge(node, { actsAs: "node" })]).toMatchObject([{ identity: { role: "node" } }, { identity: { role: "node" } }]);
  expect(judge(client, { actsAs: "node" })).toMatch(/^KEY_REJECTED: .*may not act as a node/);
});

test("the authority of another cluster counts for nothing, whatever its certificates say", async () => {
  const { certificate } = await other.issue("client", id, ["admin"]);
  expect(judge(certificate)).toMatch(/^KEY_REJECTED: .*another cluster/);
  expect(judge(other.own.certificate)).toMatch(/^KEY_REJECTED/);
  // The authority is no machine, also that of this cluster.
  expect(judge(authority.own.certificate)).toMatch(/^KEY_REJECTED/);
});

test("a certificate is due after two thirds of its time, and if it is from the future", async () => {
  const validity = validityOf((await authority.issue("client", id)).certificate);
  expect([-2, -1, 15, 16, 1e5].map((hours) => isDue(validity, nowSec + hours * 3_600))).toEqual([true, false, false, true, true]);
});

test("of a request only the key counts", async () => {
  const keys = await crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const wish = new SubjectAlternativeNameExtension([{ type: "url", value: `cfs://${clusterId}/client/${id}?grants=admin` }]);
  const request = await Pkcs10CertificateRequestGenerator.create({
    name: "CN=root",
    keys,
    signingAlgorithm: algorithm,
    extensions: [wish, new BasicConstraintsExtension(true)],
  });
  const identity: NamedIdentity = { clusterId, role: "client", id: "2c".repeat(16), grants: [] };
  const validity = { fromSec: nowSec, untilSec: nowSec + 60 };
  const certificate = await issueCertificate({ authority: authority.own, random }, identity, new Uint8Array(request.rawData), validity);
  expect(judge(certificate)).toMatchObject({ identity: { id: identity.id, grants: [] } });
  expect(new X509Certificate(certificate).ca).toBe(false);
});

test("a request without the proof of its key is rejected", async () => {
  const { request } = await createRequest();
  const identity: NamedIdentity = { clusterId, role: "client", id, grants: [] };
  const issue = (bytes: Uint8Array): Promise<string> =>
    issueCertificate({ authority: authority.own, random }, identity, bytes, { fromSec: nowSec, untilSec: nowSec + 60 });
  const forged = Uint8Array.from(request);
  forged[forged.length - 1] = (forged.at(-1) as number) ^ 1;
  await expect(issue(forged)).rejects.toThrow(CfsError);
  await expect(issue(request.subarray(0, 40))).rejects.toMatchObject({ code: "INVALID" });
  await expect(issue(new Uint8Array(100_000))).rejects.toMatchObject({ code: "INVALID" });
  expect(createPublicKey(await issue(request)).asymmetricKeyType).toBe("ec");
});
