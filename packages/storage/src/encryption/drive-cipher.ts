/**
 * The random data key of one drive, and the ciphers that HKDF-SHA256 derives from it.
 *
 *   sealed, in base64: | random nonce 12 | AES-256-GCM | tag 16 |
 *
 * A wrap is the data key, sealed with a master key for one drive id. Text files are sealed line by
 * line for their name, so that they can grow, and damage costs only its line.
 */
import { createCipheriv, createDecipheriv, hkdfSync } from "node:crypto";
import type { Random } from "@cfs/core";
import { SectorCipher } from "@cfs/native";

import type { KeyWrap } from "../device/identity.ts";
import type { MasterKey } from "./master-keys.ts";

const [keyBytes, nonceBytes, tagBytes] = [32, 12, 16];
/** It is no JSON, so each reader treats it as it treats damage on a plain drive. */
const damagedLine = "damaged";

function derive(key: Uint8Array, purpose: string, sizeBytes: number = keyBytes): Buffer {
  return Buffer.from(hkdfSync("sha256", key, "", `cfs drive ${purpose}`, sizeBytes));
}

function seal(random: Random, key: Buffer, context: string, plain: Uint8Array): string {
  const nonce = random.bytes(new Uint8Array(nonceBytes));
  const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(Buffer.from(context));
  return Buffer.concat([nonce, cipher.update(plain), cipher.final(), cipher.getAuthTag()]).toString("base64");
}

/** Null for another key, another context, and any damage. */
function unseal(key: Buffer, context: string, sealed: string): Buffer | null {
  const bytes = Buffer.from(sealed, "base64");
  // The decoder passes over wrong characters, and stops at padding.
  if (bytes.length < nonceBytes + tagBytes || bytes.toString("base64") !== sealed) return null;
  const cipher = createDecipheriv("aes-256-gcm", key, bytes.subarray(0, nonceBytes));
  cipher.setAAD(Buffer.from(context)).setAuthTag(bytes.subarray(-tagBytes));
  try {
    return Buffer.concat([cipher.update(bytes.subarray(nonceBytes, -tagBytes)), cipher.final()]);
  } catch {
    return null;
  }
}

export class DriveCipher {
  readonly driveId: string;
  readonly containers: SectorCipher;
  /** Small sectors, because a torn write must leave each one whole (journal-tear.ts). */
  readonly journal: SectorCipher;
  readonly stateKey: Buffer;
  readonly #textKey: Buffer;
  readonly #dataKey: Uint8Array;
  readonly #random: Random;

  /** Without `dataKey` it gets a new one. */
  constructor(random: Random, driveId: string, dataKey: Uint8Array = random.bytes(new Uint8Array(keyBytes))) {
    this.driveId = driveId;
    this.containers = new SectorCipher(derive(dataKey, "containers", 2 * keyBytes), 4096);
    this.journal = new SectorCipher(derive(dataKey, "journal", 2 * keyBytes), 512);
    this.stateKey = derive(dataKey, "state");
    this.#textKey = derive(dataKey, "text");
    this.#dataKey = dataKey;
    this.#random = random;
  }

  /** Null unless the key opens the wrap. */
  static unwrap(random: Random, driveId: string, { sealed }: KeyWrap, master: MasterKey): DriveCipher | null {
    const dataKey = unseal(derive(master.bytes, "wrap"), driveId, sealed);
    return dataKey && new DriveCipher(random, driveId, dataKey);
  }

  wrap(master: MasterKey): KeyWrap {
    return { keyId: master.id, sealed: seal(this.#random, derive(master.bytes, "wrap"), this.driveId, this.#dataKey) };
  }

  sealText(name: string, text: string): string {
    return text.replaceAll(/[^\n]+/g, (line) => seal(this.#random, this.#textKey, name, Buffer.from(line)));
  }

  openText(name: string, text: string): string {
    return text.replaceAll(/[^\n]+/g, (line) => unseal(this.#textKey, name, line)?.toString() ?? damagedLine);
  }
}
