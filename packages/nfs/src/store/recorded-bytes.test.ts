/** Release 0.1.0 wrote these bytes. Never record them again. */
import { rootInode } from "@cfs/core";
import { crc32c } from "@cfs/native";
import { expect, test } from "vitest";
import { decodeBatch, encodeBatch } from "./batch-format.ts";
import { decodeFrame, encodeFrame } from "./log-format.ts";

test("a frame of the intent log keeps its bytes", () => {
  const [nonce, target] = [Buffer.alloc(16, 7), Buffer.alloc(64)];
  const entries = [{ seq: 300, command: { type: "reap", ino: rootInode }, payload: [Buffer.from("data")] }] as const;
  expect(target.toString("hex", 0, encodeFrame(nonce, entries, target, crc32c) ?? 0)).toMatchInlineSnapshot(
    `"07070707070707070707070707070707560541dc0b000000ac020a8080040464617461"`,
  );
  expect(decodeFrame(nonce, target, crc32c)).toEqual(entries);
});

test("a batch keeps its bytes", () => {
  const records = [
    { key: "a", value: Buffer.from("data") },
    { key: "b", value: null },
  ];
  const batch = encodeBatch(records, crc32c);
  expect(batch.toString("hex")).toMatchInlineSnapshot(`"a3165e050b0000000161010464617461016200"`);
  expect(decodeBatch(batch)).toEqual(records);
});
