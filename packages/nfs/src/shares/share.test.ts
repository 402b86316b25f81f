import { createHmac, randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { hmacWith } from "./share.ts";

test("the signature of a handle is HMAC-SHA256", () => {
  const key = randomBytes(32);
  const sign = hmacWith(key);
  for (let lengthBytes = 128; lengthBytes >= 0; lengthBytes--) {
    const id = randomBytes(lengthBytes);
    expect(sign(id.toString("latin1"))).toBe(createHmac("sha256", key).update(id).digest("binary"));
  }
});
