import { ByteReader, ByteWriter, lockEndMax } from "@cfs/core";
import { expect, test } from "vitest";
import { numbersOfTest, readLock, testOfNumbers } from "./lease-format.ts";

const held = { type: "write", begin: 2n ** 62n + 1n, end: 2n ** 63n + 2n, pid: 7 } as const;

test("the answer to a test keeps all 64 bits", () => {
  expect(testOfNumbers(numbersOfTest(held, false))).toEqual(held);
  expect(testOfNumbers(numbersOfTest(null, false))).toBeNull();
});

test("a mount of version 12 locks to the end of the file, and gets answers that it can read", () => {
  const end = Number.MAX_SAFE_INTEGER;
  const bytes = new ByteWriter(64).u8(0).u8(0).varint(9).u8(1).varint(5).varint(end).latin1("1".repeat(16)).varint(7).take();
  expect(readLock(new ByteReader(bytes, "lock"))).toMatchObject({ action: "test", begin: 5n, end: lockEndMax, isNarrow: true });
  expect(numbersOfTest(held, true)).toEqual([1, 1, end, end, 7]);
  expect(numbersOfTest(null, true)).toEqual([0, 0, 0, 0, 0]);
});
