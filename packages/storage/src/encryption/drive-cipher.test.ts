/** These also pin the format: node:crypto computes the same bytes from its description. */
import { createCipheriv, hkdfSync } from "node:crypto";
import { expect, test } from "vitest";

import { seededRandom } from "../device/seeded-random.ts";
import { DriveCipher } from "./drive-cipher.ts";
import type { MasterKey } from "./master-keys.ts";

const random = seededRandom(1);
const dataKey = Buffer.alloc(32, 7);
const cipher = new DriveCipher(random, "drive", dataKey);
const derived = (key: Buffer, purpose: string, sizeBytes: number): Buffer =>
  Buffer.from(hkdfSync("sha256", key, "", `cfs drive ${purpose}`, sizeBytes));

function sealedBy(key: Buffer, context: string, plain: Buffer): string {
  const nonce = Buffer.alloc(12, 9);
  const gcm = createCipheriv("aes-256-gcm", key, nonce).setAAD(Buffer.from(context));
  return Buffer.concat([nonce, gcm.update(plain), gcm.final(), gcm.getAuthTag()]).toString("base64");
}

test.each([
  ["journal", 512],
  ["containers", 4096],
] as const)("%s: XTS by sector and file, and zeros stay zeros", async (kind, size) => {
  const plain = Buffer.alloc(100 * size, "content").fill(0, size, 2 * size);
  const sectors = Array.from({ length: 100 }, (_, index) => {
    const tweak = Buffer.from(new BigUint64Array([BigInt(3 + index), 5n]).buffer);
    const sector = plain.subarray(index * size, (index + 1) * size);
    return index === 1 ? sector : createCipheriv("aes-256-xts", derived(dataKey, kind, 64), tweak).update(sector);
  });
  const bytes = Buffer.alloc(plain.length, 1);
  await cipher[kind].encrypt([plain.subarray(0, 7 * size), plain.subarray(7 * size)], bytes, 5, 3 * size);
  expect(bytes.equals(Buffer.concat(sectors))).toBe(true);
  await cipher[kind].decrypt(bytes, 5, 3 * size);
  expect(bytes.equals(plain)).toBe(true);
  expect(() => cipher[kind].decrypt(bytes.subarray(0, 100), 0, 0)).toThrow("whole sectors");
  expect(() => cipher[kind].encrypt([plain], bytes.subarray(size), 0, 0)).toThrow("differ in length");
});

test("a wrap opens only with its master key, on its drive", () => {
  const master: MasterKey = { id: "", bytes: Buffer.alloc(32, 1) };
  const wrap = { keyId: "", sealed: sealedBy(derived(master.bytes, "wrap", 32), "drive", dataKey) };
  expect(DriveCipher.unwrap(random, "drive", wrap, master)?.stateKey).toEqual(derived(dataKey, "state", 32));
  expect(DriveCipher.unwrap(random, "other", wrap, master)).toBeNull();
  expect(DriveCipher.unwrap(random, "drive", wrap, { id: "", bytes: Buffer.alloc(32, 2) })).toBeNull();
});

test("each change of a line of text is found, and costs only that line", () => {
  const [first, rest] = [sealedBy(derived(dataKey, "text", 32), "log", Buffer.from("één")), cipher.sealText("log", "\ntwo\n")];
  expect(cipher.openText("log", first + rest)).toBe("één\ntwo\n");
  expect(cipher.openText("other", `${first}\nplain\n`)).toBe("damaged\ndamaged\n");
  for (let at = 1; at < first.length; at++) {
    const changed = first.slice(0, at) + String.fromCharCode(first.charCodeAt(at) ^ 1) + first.slice(at + 1);
    for (const line of [changed, first.slice(0, at)]) expect(cipher.openText("log", line + rest)).toBe("damaged\ntwo\n");
  }
});
