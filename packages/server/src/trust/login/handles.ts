/**
 * What a server must remember of a login that has begun. The client carries it, sealed with a key
 * of this process. So strangers fill no table, and push nobody out of one.
 *
 *     handle, as base64url    | nonce 12 | tag 16 | JSON, in AES-256-GCM |
 */
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { CfsError } from "@cfs/core";
import type { Clock } from "@cfs/core";

const nonceBytes = 12;
const textAt = nonceBytes + 16;
export const handleSec: number = 15 * 60;

export class Handles<Content> {
  readonly #clock: Pick<Clock, "wallTime">;
  readonly #key: Buffer = randomBytes(32);

  constructor(clock: Pick<Clock, "wallTime">) {
    this.#clock = clock;
  }

  /** It opens only for the same `issuer`, so that no code goes to another provider. */
  seal(issuer: string, content: Content): string {
    const nonce = randomBytes(nonceBytes);
    const cipher = createCipheriv("aes-256-gcm", this.#key, nonce).setAAD(Buffer.from(issuer));
    const text = Buffer.concat([cipher.update(JSON.stringify([this.#clock.wallTime().sec + handleSec, content])), cipher.final()]);
    return Buffer.concat([nonce, cipher.getAuthTag(), text]).toString("base64url");
  }

  open(issuer: string, handle: string): Content {
    const opened = this.#opened(issuer, Buffer.from(handle, "base64url"));
    if (opened !== null && this.#clock.wallTime().sec < opened[0]) return opened[1];
    const text = `this login took more than ${handleSec / 60} minutes, began elsewhere, or its server has restarted`;
    throw new CfsError("KEY_EXPIRED", text, { details: { next: "begin again" } });
  }

  #opened(issuer: string, bytes: Buffer): readonly [untilSec: number, Content] | null {
    if (bytes.length <= textAt) return null;
    const decipher = createDecipheriv("aes-256-gcm", this.#key, bytes.subarray(0, nonceBytes)).setAAD(Buffer.from(issuer));
    decipher.setAuthTag(bytes.subarray(nonceBytes, textAt));
    try {
      return JSON.parse(Buffer.concat([decipher.update(bytes.subarray(textAt)), decipher.final()]).toString()) as [number, Content];
    } catch {
      return null;
    }
  }
}
