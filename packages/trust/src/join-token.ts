/**
 * The text that lets one machine into a cluster, once.
 *
 *     cfs-client-BASE64URL     cfs-node-BASE64URL
 *     | version 1 | secret 20 | SHA-256 of the authority's certificate 32 | address count v | address … | check 4 |
 *
 * Version 2 has a voucher (voucher.ts) before the check.
 *
 * It carries the fingerprint of the authority, so that the machine sends the secret to nobody but
 * the cluster that made it. The cluster keeps the hash of the secret only. The check is the start
 * of the SHA-256 of all before it, with the role in front: it finds tokens that were not copied
 * whole.
 */
import { createHash } from "node:crypto";
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { Random } from "@cfs/core";
import { roles } from "./identity.ts";
import type { Role } from "./identity.ts";

const plainVersion = 1;
const voucherVersion = 2;
export const voucherBytes = 26;
const secretBytes = 20;
const fingerprintBytes = 32;
const checkBytes = 4;
const addressesMax = 16;
const textMax = 2_048;

export interface JoinToken {
  readonly role: Role;
  readonly secret: Uint8Array;
  /** 64 hex digits: SHA-256 of the authority's certificate. */
  readonly authority: string;
  /** HOST:PORT of nodes that take part in the enrolment. */
  readonly addresses: readonly string[];
  readonly voucher?: Uint8Array;
}

export function newSecret(random: Pick<Random, "bytes">): Uint8Array {
  return random.bytes(new Uint8Array(secretBytes));
}

/** What the cluster keeps: 64 hex digits. Its first eight name the token for people. */
export function secretHash(secret: Uint8Array): string {
  return createHash("sha256").update("cfs token\0").update(secret).digest("hex");
}

function checkOf(role: Role, body: Uint8Array): Uint8Array {
  return createHash("sha256").update(role).update(body).digest().subarray(0, checkBytes);
}

export function formatToken({ role, secret, authority, addresses, voucher }: JoinToken): string {
  const version = voucher === undefined ? plainVersion : voucherVersion;
  const writer = new ByteWriter().u8(version).raw(secret).raw(Buffer.from(authority, "hex")).varint(addresses.length);
  for (const address of addresses) writer.utf8(address);
  if (voucher !== undefined) writer.raw(voucher);
  const body = writer.take();
  return `cfs-${role}-${Buffer.concat([body, checkOf(role, body)]).toString("base64url")}`;
}

export function parseToken(text: string): JoinToken {
  const trimmed = text.trim();
  const role = roles.find((one) => trimmed.startsWith(`cfs-${one}-`));
  const encoded = trimmed.slice(`cfs-${role}-`.length);
  if (role === undefined || trimmed.length > textMax || !/^[\w-]+$/.test(encoded)) throw notWhole("it does not have the form of one");
  const bytes = Buffer.from(encoded, "base64url");
  const body = bytes.subarray(0, Math.max(0, bytes.length - checkBytes));
  if (!bytes.subarray(body.length).equals(checkOf(role, body))) throw notWhole("a part of it is missing or changed");
  const reader = new ByteReader(body, "a token");
  const found = reader.u8();
  if (found !== plainVersion && found !== voucherVersion)
    throw new CfsError("NOT_SUPPORTED", `the token has version ${found}, and this cfs reads up to version ${voucherVersion}`);
  const secret = Uint8Array.from(reader.raw(secretBytes));
  const authority = Buffer.from(reader.raw(fingerprintBytes)).toString("hex");
  const count = reader.varint();
  if (count > addressesMax) throw notWhole("it has too many addresses");
  const addresses = Array.from({ length: count }, () => reader.utf8());
  const rest = found === voucherVersion ? { voucher: Uint8Array.from(reader.raw(voucherBytes)) } : {};
  reader.end();
  return { role, secret, authority, addresses, ...rest };
}

/** Never shows the text: it may hold the secret. */
function notWhole(why: string): CfsError {
  return new CfsError("INVALID", `this is no token of cfs: ${why}`, {
    details: { next: "copy the whole token again, or make a new one: cfs admin token create" },
  });
}
