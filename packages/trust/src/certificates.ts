/**
 * Makes the certificates of a cluster: the authority's own, requests, and what it issues for them.
 *
 * Everything in an issued certificate is decided here; of a request only the public key counts, and
 * the proof that its sender has the private one. Keys are of the curve P-256, which all TLS
 * libraries know.
 * The library is loaded when it is first needed: a mount with a valid certificate never needs it.
 */
import { createHash, createPrivateKey, KeyObject, X509Certificate } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Random } from "@cfs/core";
import type * as Library from "@peculiar/x509";
import { identityUri } from "./identity.ts";
import type { NamedIdentity } from "./identity.ts";
import { lifetimes } from "./lifetimes.ts";

/** The name by which TLS libraries that want one know every node. */
export const nodeHostName = "node.cfs";

const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" } as const;
const serialBytes = 16;
const requestBytesMax = 8_192;

/** Texts in PEM. */
export interface KeyedCertificate {
  readonly key: string;
  readonly certificate: string;
}

export interface CertificateRequest {
  readonly key: string;
  /** PKCS #10, DER. */
  readonly request: Uint8Array;
}

let loaded: Promise<typeof Library> | null = null;

function library(): Promise<typeof Library> {
  // A part of the library asks for this polyfill.
  loaded ??= import("reflect-metadata").then(() => import("@peculiar/x509"));
  return loaded;
}

/** 64 hex digits: SHA-256 of the certificate. */
export function fingerprintOf(certificate: string | X509Certificate): string {
  const { raw } = typeof certificate === "string" ? new X509Certificate(certificate) : certificate;
  return createHash("sha256").update(raw).digest("hex");
}

/** Positive, 126 random bits. */
function serialNumber(random: Pick<Random, "bytes">): string {
  const bytes = random.bytes(new Uint8Array(serialBytes));
  bytes[0] = ((bytes[0] as number) & 0x3f) | 0x40;
  return Buffer.from(bytes).toString("hex");
}

async function newKeys(): Promise<CryptoKeyPair> {
  return crypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
}

function keyText(key: CryptoKey): string {
  return KeyObject.from(key).export({ type: "pkcs8", format: "pem" }).toString();
}

function dateOf(sec: number): Date {
  return new Date(sec * 1000);
}

export async function createAuthority(random: Pick<Random, "bytes">, clusterId: string, nowSec: number): Promise<KeyedCertificate> {
  const x509 = await library();
  const keys = await newKeys();
  const certificate = await x509.X509CertificateGenerator.createSelfSigned({
    serialNumber: serialNumber(random),
    name: `CN=cfs ${clusterId.slice(0, 8)}`,
    notBefore: dateOf(nowSec - lifetimes.clockSkew),
    notAfter: dateOf(nowSec + lifetimes.authority),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      // It issues no other authorities.
      new x509.BasicConstraintsExtension(true, 0, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.keyCertSign | x509.KeyUsageFlags.cRLSign, true),
      await x509.SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });
  return { key: keyText(keys.privateKey), certificate: certificate.toString("pem") };
}

/** A new key, and the proof that its owner asks. */
export async function createRequest(): Promise<CertificateRequest> {
  const x509 = await library();
  const keys = await newKeys();
  const request = await x509.Pkcs10CertificateRequestGenerator.create({ name: "CN=cfs", keys, signingAlgorithm: algorithm });
  return { key: keyText(keys.privateKey), request: new Uint8Array(request.rawData) };
}

export interface Validity {
  readonly fromSec: number;
  readonly untilSec: number;
}

/** Only what the caller says gets into the certificate. @returns PEM */
export async function issueCertificate(
  { authority, random }: { readonly authority: KeyedCertificate; readonly random: Pick<Random, "bytes"> },
  identity: NamedIdentity,
  request: Uint8Array,
  { fromSec, untilSec }: Validity,
): Promise<string> {
  const x509 = await library();
  const publicKey = await provenKey(x509, request);
  const issuer = new x509.X509Certificate(authority.certificate);
  const usages =
    identity.role === "node" ? [x509.ExtendedKeyUsage.serverAuth, x509.ExtendedKeyUsage.clientAuth] : [x509.ExtendedKeyUsage.clientAuth];
  const names = [{ type: "url" as const, value: identityUri(identity) }];
  const certificate = await x509.X509CertificateGenerator.create({
    serialNumber: serialNumber(random),
    subject: `CN=${identity.role} ${identity.id.slice(0, 8)}`,
    issuer: issuer.subjectName,
    notBefore: dateOf(fromSec - lifetimes.clockSkew),
    notAfter: dateOf(untilSec),
    signingAlgorithm: algorithm,
    signingKey: await signingKey(authority.key),
    publicKey,
    extensions: [
      new x509.BasicConstraintsExtension(false, undefined, true),
      new x509.KeyUsagesExtension(x509.KeyUsageFlags.digitalSignature, true),
      new x509.ExtendedKeyUsageExtension(usages, true),
      new x509.SubjectAlternativeNameExtension(identity.role === "node" ? [...names, { type: "dns", value: nodeHostName }] : names),
      await x509.AuthorityKeyIdentifierExtension.create(issuer.publicKey),
      await x509.SubjectKeyIdentifierExtension.create(publicKey),
    ],
  });
  return certificate.toString("pem");
}

function signingKey(pem: string): Promise<CryptoKey> {
  const der = createPrivateKey(pem).export({ type: "pkcs8", format: "der" });
  return crypto.subtle.importKey("pkcs8", der, algorithm, false, ["sign"]);
}

async function provenKey(x509: typeof Library, request: Uint8Array): Promise<Library.PublicKey> {
  if (request.length > requestBytesMax) throw new CfsError("INVALID", `a certificate request of ${request.length} bytes is too long`);
  let isProven = false;
  let publicKey: Library.PublicKey;
  try {
    const parsed = new x509.Pkcs10CertificateRequest(Uint8Array.from(request));
    publicKey = parsed.publicKey;
    isProven = isAccepted(publicKey) && (await parsed.verify());
  } catch (cause) {
    throw new CfsError("INVALID", "the certificate request cannot be read", { cause });
  }
  if (!isProven) throw new CfsError("KEY_REJECTED", "the certificate request does not prove that its sender has a key of the curve P-256");
  return publicKey;
}

function isAccepted({ algorithm: found }: Library.PublicKey): boolean {
  return found.name === algorithm.name && (found as EcKeyAlgorithm).namedCurve === algorithm.namedCurve;
}
