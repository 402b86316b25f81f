import { systemClock } from "@cfs/core";
import type { CfsError } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import fc from "fast-check";
import { expect, test } from "vitest";

import { parseMasterKeys, readMasterKeys } from "./master-keys.ts";
import type { KeySource } from "./master-keys.ts";

const key = Buffer.alloc(32, "\xfb\xff\x01", "latin1");
const hex = key.toString("hex");

test.each([hex, `\uFEFF ${hex.toUpperCase()}\r\n\r\n`, `# of May\n${key.toString("base64")} # new\n`, key.toString("base64url")])(
  "%j is one key",
  (text) => {
    expect(parseMasterKeys(text, "it").map(({ bytes }) => bytes)).toEqual([key]);
  },
);

test("any text gives keys of 32 bytes, or an error that does not repeat it", () => {
  const outcomeOf = (text: string): string => {
    try {
      return parseMasterKeys(text, "it")
        .map(({ bytes }) => bytes.length)
        .join();
    } catch (reason) {
      return (reason as CfsError).message;
    }
  };
  const piece = fc.oneof(
    fc.constantFrom(hex, hex.slice(1), "\n", "#"),
    fc.string({ unit: "binary-ascii" }),
    fc.base64String({ minLength: 40, maxLength: 48 }),
  );
  fc.assert(
    fc.property(fc.array(piece), (pieces) => {
      expect(outcomeOf(pieces.join(""))).toMatch(/^(?:32(?:,32)*|NO_KEY: (?:it has no key|line \d+ of it is not a key))$/);
    }),
  );
});

test.each<[KeySource, string]>([
  [{ file: "/no/such/key" }, "cannot be read: no such file"],
  [{ file: "/dev/zero" }, "not a regular file"],
  [{ command: "true" }, "has no key"],
  [{ command: `echo ${hex}; echo sealed ${hex} >&2; exit 3` }, "exit code 3: sealed [redacted]"],
  [{ command: "yes" }, "more than 64 KiB"],
  [{ command: `yes ${hex} | head -65` }, "more than 64 keys"],
])("%j is refused", async (source, text) => {
  await expect(readMasterKeys(systemClock(), source)).rejects.toThrow(text);
});

test.each([hex, key.toString("base64")])("the key %s in place of its file is not repeated", async (text) => {
  await expect(readMasterKeys(systemClock(), { file: `/no/such/${text}` })).rejects.toThrow(
    /^NO_KEY: the key file cannot be read, and its name looks like a key$/,
  );
});

test("a command that hangs is given up", async () => {
  const clock = new ManualClock({ startMs: 0 });
  const reading = readMasterKeys(clock, { command: "sleep 1000" });
  clock.advance(30_000);
  await expect(reading).rejects.toThrow("has not ended within 30 s");
});
