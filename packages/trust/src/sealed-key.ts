/**
 * A private key under a secret: what lies on a drive is of no use without the secret.
 *
 * The secret is any text, of a person or of a key file. scrypt makes guessing expensive,
 * AES-256-GCM finds a wrong secret and any change. Salt and nonce are new each time.
 */
import { createCipheriv, createDecipheriv, scryptSync } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Random } from "@cfs/core";

/** 32 MiB and about a tenth of a second for each guess. */
const cost = { N: 32_768, r: 8, p: 1 } as const;
const costMax = { N: 1_048_576, r: 16, p: 4 } as const;
const keyBytes = 32;
const tagBytes = 16;

/** Bytes are base64. */
export interface SealedKey {
  readonly cost: { readonly N: number; readonly r: number; readonly p: number };
  readonly salt: string;
  readonly nonce: string;
  readonly sealed: string;
}

export function deriveKey(secret: string, salt: Uint8Array, { N, r, p }: SealedKey["cost"] = cost): Buffer {
  return scryptSync(secret.normalize("NFKC"), salt, keyBytes, { N, r, p, maxmem: 256 * N * r });
}

/**
 * `purpose` must be the same to open it again: so a sealed key cannot take the place of another.
 */
export function sealKey(random: Pick<Random, "bytes">, text: string, secret: string, purpose: string): SealedKey {
  const salt = random.bytes(new Uint8Array(16));
  const nonce = random.bytes(new Uint8Array(12));
  const cipher = createCipheriv("aes-256-gcm", deriveKey(secret, salt), nonce).setAAD(Buffer.from(purpose));
  const sealed = Buffer.concat([cipher.update(text, "utf8"), cipher.final(), cipher.getAuthTag()]);
  const encode = (bytes: Uint8Array): string => Buffer.from(bytes).toString("base64");
  return { cost, salt: encode(salt), nonce: encode(nonce), sealed: encode(sealed) };
}

export function openKey(key: SealedKey, secret: string, purpose: string): string {
  const { N, r, p } = key.cost;
  if (N > costMax.N || r > costMax.r || p > costMax.p) throw new CfsError("CORRUPT", "the sealed key asks for too much memory");
  const [salt, nonce, sealed] = [key.salt, key.nonce, key.sealed].map((text) => Buffer.from(text, "base64")) as [Buffer, Buffer, Buffer];
  const end = Math.max(0, sealed.length - tagBytes);
  try {
    const decipher = createDecipheriv("aes-256-gcm", deriveKey(secret, salt, key.cost), nonce).setAAD(Buffer.from(purpose));
    decipher.setAuthTag(sealed.subarray(end));
    return Buffer.concat([decipher.update(sealed.subarray(0, end)), decipher.final()]).toString("utf8");
  } catch (cause) {
    throw new CfsError("KEY_REJECTED", "the secret does not open the key of the authority, or the key was changed", { cause });
  }
}
