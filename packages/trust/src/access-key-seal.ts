/**
 * The secret of an access key, as the cluster stores it. A signature can be checked only with the
 * secret itself, so a hash would not do.
 *
 *     sealed, as base64    | version 1 | nonce 12 | secret 20, in AES-256-GCM | tag 16 |
 *
 * The sealing key comes from the secret of the authority, which is not on the drives. The id of the
 * access key is part of the tag, so a sealed secret cannot take the place of another.
 */
import { createCipheriv, createDecipheriv } from "node:crypto";
import type { Random } from "@cfs/core";
import { deriveKey } from "./sealed-key.ts";

const version = 1;
const nonceBytes = 12;
const secretBytes = 20;
const tagBytes = 16;
const secretAt = 1 + nonceBytes;
const tagAt = secretAt + secretBytes;
/** 32 of them, so that each random byte gives one without a bias. */
const idLetters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

export const accessKeyPattern: RegExp = /^CFS[A-Z2-7]{17}$/;

export interface NewAccessKey {
  readonly id: string;
  /** 40 hex digits, which no shell, URL or file of a client needs to quote. */
  readonly secret: string;
  readonly sealed: string;
}

/** Takes a tenth of a second. */
export function sealingKeyOf(authoritySecret: string, clusterId: string): Buffer {
  return deriveKey(authoritySecret, Buffer.from(`cfs access keys ${clusterId}`));
}

export function newAccessKey(random: Pick<Random, "bytes">, sealingKey: Buffer): NewAccessKey {
  const id = `CFS${Array.from(random.bytes(new Uint8Array(17)), (byte) => idLetters[byte % idLetters.length]).join("")}`;
  const [nonce, secret] = [random.bytes(new Uint8Array(nonceBytes)), random.bytes(new Uint8Array(secretBytes))];
  const cipher = createCipheriv("aes-256-gcm", sealingKey, nonce).setAAD(Buffer.from(id));
  const sealed = Buffer.concat([Uint8Array.of(version), nonce, cipher.update(secret), cipher.final(), cipher.getAuthTag()]);
  return { id, secret: Buffer.from(secret).toString("hex"), sealed: sealed.toString("base64") };
}

/** Null if another key has sealed it, or if it was changed. */
export function openAccessKey(id: string, sealed: string, sealingKey: Buffer): string | null {
  const bytes = Buffer.from(sealed, "base64");
  if (bytes.length !== tagAt + tagBytes || bytes[0] !== version) return null;
  const decipher = createDecipheriv("aes-256-gcm", sealingKey, bytes.subarray(1, secretAt)).setAAD(Buffer.from(id));
  decipher.setAuthTag(bytes.subarray(tagAt));
  try {
    return Buffer.concat([decipher.update(bytes.subarray(secretAt, tagAt)), decipher.final()]).toString("hex");
  } catch {
    return null;
  }
}
