import { expect, test } from "vitest";
import { memoryBytesOf, parseMemory } from "./memory-flag.ts";

const gibibyte = 2 ** 30;
const host = { usableBytes: 64 * gibibyte, serverCount: 1, requestBytes: 0 };

test.each([
  ...["8G", "8g", "8Gi", " 8 GiB ", "8192M", "8589934592", "12.5%", "12,5\u00A0%"].map((text) => [text, {}, 8] as const),
  ["1,5G", {}, 1.5],
  ["Auto", {}, 32],
  ["auto", { serverCount: 8 }, 4],
  ["auto", { requestBytes: 2 * gibibyte }, 2],
  ["auto", { requestBytes: 1 }, 0.5],
  ["auto", { usableBytes: 0.375 * gibibyte }, 0.375],
  ["1%", { usableBytes: gibibyte }, 0.25],
])("%j with %j is %d GiB", (text: string, facts: Partial<typeof host>, size: number) => {
  expect(memoryBytesOf(parseMemory(text), { ...host, ...facts })).toBe(size * gibibyte);
});

test.each([
  ["4096", "has no unit"],
  ["100M", "say 256M to 16T"],
  ["1P", "say 256M to 16T"],
  ["1.024G", "two readings"],
  ["-1G", "is not a size"],
  ["", "is not a size"],
  ...["0%", "101%", "%", "-5%", "5%%"].map((text) => [text, "say 1% to 100%"]),
])("%j is refused", (text, message) => {
  expect(() => parseMemory(text)).toThrow(message);
});
