/** The digests against the check values of their definitions, and against Node. */
import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import { extendCrc32c, extendCrc64Nvme, ThreadedMd5 } from "./digest.ts";

test("a CRC can be extended at any place", () => {
  const bytes = Buffer.from("123456789");
  for (let cut = 0; cut <= bytes.length; cut++) {
    const [first, second] = [bytes.subarray(0, cut), bytes.subarray(cut)];
    expect(extendCrc32c(second, extendCrc32c(first, 0))).toBe(0xe3069283);
    expect(extendCrc64Nvme(second, extendCrc64Nvme(first, 0n))).toBe(0xae8b14860a799888n);
  }
});

test.for([0, 1, 8, 51, 73])("MD5 of %i pieces from one buffer that changes", async (count) => {
  const [threaded, plain, piece] = [new ThreadedMd5(), createHash("md5"), Buffer.alloc(65_537)];
  for (let at = 0; at < count; at++) {
    plain.update(piece.fill(at));
    await threaded.update(piece);
  }
  expect(await threaded.finish()).toBe(plain.digest("hex"));
});

test("MD5 keeps the zeros at its front", async () => {
  const threaded = new ThreadedMd5();
  await threaded.update(Buffer.from("a"));
  expect(await threaded.finish()).toBe("0cc175b9c0f1b6a831c399e269772661");
});
