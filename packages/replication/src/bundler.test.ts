/** Which commands share an entry, and what each caller hears. */
import { CfsError } from "@cfs/core";
import type { ClientId, InodeNumber } from "@cfs/core";
import type { Command } from "@cfs/namespace";
import fc from "fast-check";
import { expect, test } from "vitest";
import { Bundler } from "./bundler.ts";
import { BundleWriter, decodeEntries, encodeEntry } from "./entry-format.ts";

function entryOf(seq: number, lengthBytes = 1): Uint8Array {
  const rest = { name: "user.a", value: new Uint8Array(lengthBytes), flags: 0, caller: { uid: 0, gid: 0, groups: null } };
  const command = { type: "setXattr", ino: 1 as InodeNumber, time: { sec: 1, nsec: 0 }, ...rest } as Command;
  return encodeEntry({ clientId: "1".repeat(32) as ClientId, seq, seqCount: 1, command });
}

/** The errno of a command is its number. */
function bundlerOn(log: string[]): Bundler {
  return new Bundler(async (bytes, payload) => {
    const each = decodeEntries(bytes).map(({ seq }) => ({ errno: seq }));
    log.push(each.map(({ errno }) => errno).join(" ") + (payload === null ? "" : " +"));
    return { index: log.length, term: 1, result: { errno: each[0]?.errno ?? 0, each } };
  });
}

test("commands keep their order and their outcomes, and a large payload ends its entry", async () => {
  const [log, payload] = [[] as string[], new Uint8Array(1 << 17)];
  const bundler = bundlerOn(log);
  const calls = [1, 2, 3, 4, 5].map((seq) => bundler.add(entryOf(seq), seq === 3 || seq === 4 ? payload : null));
  calls.push(bundler.alone(entryOf(6), null), bundler.add(entryOf(7), null), bundler.add(entryOf(8), null));
  const heard = (await Promise.all(calls)).map(({ index, outcome }) => `${outcome.errno}@${index}`);
  expect(log).toEqual(["1 2 3 +", "4 +", "5", "6", "7 8"]);
  expect(heard.join(" ")).toBe("1@1 2@1 3@1 4@2 5@3 6@4 7@5 8@5");
});

test("each write finds its own bytes in the payload of its entry", async () => {
  const property = fc.asyncProperty(fc.array(fc.oneof(fc.nat(3), fc.nat(9000), fc.nat(80_000)), { size: "medium" }), async (lengths) => {
    const payloads = lengths.map((length, at) => Buffer.alloc(length, at + 1));
    const found: Uint8Array[] = [];
    const bundler = new Bundler(async (bytes, payload) => {
      const each = decodeEntries(bytes).map(({ seq, payloadOffsetBytes: at = 0 }) => {
        found.push(payload?.subarray(at, at + (lengths[seq - 1] ?? 0)) ?? Buffer.alloc(0));
        return { errno: 0 };
      });
      expect(payload === null || payload.length <= 65_536 || payloads.includes(payload)).toBe(true);
      return { index: 1, term: 1, result: { errno: 0, each } };
    });
    await Promise.all(payloads.map((payload, at) => bundler.add(entryOf(at + 1), payload.length > 0 ? payload : null)));
    expect(Buffer.concat(found).equals(Buffer.concat(payloads))).toBe(true);
  });
  await fc.assert(property);
});

test("bundles have limits, and those of two shards stay apart", async () => {
  const [large, many] = [[] as string[], [] as string[]];
  const [one, other] = [bundlerOn(large), bundlerOn(many)];
  await Promise.all([
    ...[15_000, 15_000, 15_000, 60_000, 1].map((lengthBytes, at) => one.add(entryOf(at + 1, lengthBytes), null)),
    ...Array.from({ length: 100 }, (_, at) => other.add(entryOf(at + 1), null)),
  ]);
  expect([large, many.map((entry) => entry.split(" ").length)]).toEqual([
    ["1 2", "3", "4", "5"],
    [64, 36],
  ]);
});

test("each command hears that its entry was not taken", async () => {
  const bundler = new Bundler(() => Promise.reject(new CfsError("AGAIN", "no leader")));
  const ends = await Promise.allSettled([1, 2].map((seq) => bundler.add(entryOf(seq), null)));
  expect(ends).toMatchObject([{ reason: { code: "AGAIN" } }, { reason: { code: "AGAIN" } }]);
});

test("a damaged bundle gives commands, or CORRUPT", () => {
  const writer = new BundleWriter();
  for (const seq of [1, 2]) writer.add(entryOf(seq), seq);
  const whole = Uint8Array.from(writer.end());
  const property = fc.property(fc.nat(whole.length - 1), fc.nat(255), fc.nat(2 * whole.length), (at, byte, end) => {
    try {
      return decodeEntries(whole.with(at, byte).subarray(0, end)).length > 0;
    } catch (reason) {
      return reason instanceof CfsError && reason.code === "CORRUPT";
    }
  });
  expect(fc.check(property, { numRuns: 2000 }).counterexample).toBeNull();
});
