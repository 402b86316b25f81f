import { randomFillSync } from "node:crypto";
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { formatToken, newSecret, parseToken, secretHash } from "./join-token.ts";
import type { JoinToken } from "./join-token.ts";

const random = { bytes: (target: Uint8Array) => randomFillSync(target) };

function newToken(role: JoinToken["role"] = "client"): JoinToken {
  return { role, secret: newSecret(random), authority: "ab".repeat(32), addresses: ["10.0.0.1:9400", "[2001:db8::1]:9400"] };
}

test("a token says all that a new machine needs", () => {
  const token = newToken();
  const text = formatToken(token);
  expect(text).toMatch(/^cfs-client-[\w-]+$/);
  expect(parseToken(` ${text}\n`)).toEqual(token);
  expect(secretHash(token.secret)).toMatch(/^[0-9a-f]{64}$/);
});

test("only a token with a voucher has the version that 0.1.0 cannot read", () => {
  const plain = newToken("node");
  const vouched = { ...plain, voucher: new Uint8Array(26).fill(7) };
  expect(parseToken(formatToken(vouched))).toEqual(vouched);
  expect([plain, vouched].map((token) => Buffer.from(formatToken(token).slice("cfs-node-".length), "base64url")[0])).toEqual([1, 2]);
});

test("a token that lost or changed any character is refused, without showing it", () => {
  const text = formatToken(newToken());
  const start = "cfs-client-".length;
  for (let at = start; at < text.length; at++) {
    const other = text[at] === "A" ? "B" : "A";
    for (const wrong of [text.slice(0, at) + text.slice(at + 1), text.slice(0, at) + other + text.slice(at + 1)]) {
      const found = ((): unknown => {
        try {
          return parseToken(wrong);
        } catch (reason) {
          return reason;
        }
      })();
      // The last character can hold bits that mean nothing.
      if (at === text.length - 1 && !(found instanceof CfsError)) continue;
      expect(found, `position ${at}`).toBeInstanceOf(CfsError);
      expect(String(found)).not.toContain(wrong.slice(start, start + 20));
    }
  }
});

test("a token for a client is none for a node", () => {
  expect(() => parseToken(formatToken(newToken("client")).replace("client", "node"))).toThrow(/missing or changed/);
});

test.each([
  ["nothing", ""],
  ["a name alone", "cfs-client-"],
  ["another role", "cfs-admin-AAAA"],
  ["words", "a token"],
  ["a very long text", `cfs-client-${"A".repeat(5_000)}`],
])("%s is no token", (_what, text) => {
  expect(() => parseToken(text)).toThrow(CfsError);
});
