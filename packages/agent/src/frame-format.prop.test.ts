/** Whatever a program sends is a request or a CfsError. */
import { CfsError } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { encodeFrame, FrameParser, headBytesMax, payloadBytesMax } from "./frame-format.ts";
import { callNames, parseRequest } from "./requests.ts";

const sound = {
  ...Object.fromEntries(["version", "start", "end", "size", "mode"].map((name) => [name, 1])),
  ...Object.fromEntries(["path", "target", "owner", "name", "flags", "servers"].map((name) => [name, "a"])),
  ...Object.fromEntries(["syncs", "makesParents", "mayExist", "follows"].map((name) => [name, true])),
  kind: "tree",
  settings: {},
  paths: ["/a"],
  ranges: [["/a", 0, -1]],
  file: { id: "1", ino: "2", flags: "r" },
};

function isAccepted(bytes: Buffer): boolean {
  try {
    const frame = new FrameParser().push(bytes);
    return frame !== null && callNames.includes(parseRequest(frame.head).call);
  } catch (reason) {
    if (reason instanceof CfsError) return false;
    throw reason;
  }
}

test("frames come out whole, however their bytes are split", () => {
  const parser = new FrameParser();
  fc.assert(
    fc.property(
      fc.string({ unit: "binary" }),
      fc.uint8Array(),
      fc.nat(2),
      fc.integer({ min: 1, max: 60 }),
      (text, payload, place, step) => {
        const inline = Buffer.from(place === 0 ? payload : []);
        const bytes = Buffer.concat([encodeFrame({ text }, payload.length, place), inline]);
        const frames = [];
        for (let at = 0; at < bytes.length; at += step) frames.push(parser.push(bytes.subarray(at, at + step)));
        expect(frames.filter((frame) => frame !== null)).toEqual([{ head: { text }, payloadBytes: payload.length, place, inline }]);
      },
    ),
  );
});

test("odd fields and damaged bytes never cause a defect", () => {
  expect(callNames.filter((call) => !isAccepted(encodeFrame({ ...sound, call }, 0, 0)))).toEqual([]);
  const names = fc.constantFrom(...Object.keys(sound), "note", "window", "unsynced", "since", "call");
  const [fields, damage] = [fc.dictionary(names, fc.jsonValue({ maxDepth: 2 })), fc.option(fc.tuple(fc.nat(), fc.nat(255)), { freq: 2 })];
  fc.assert(
    fc.property(fc.constantFrom(...callNames), fields, damage, (call, odd, damaged) => {
      const bytes = encodeFrame({ ...sound, call, ...odd }, 0, 0);
      if (damaged !== null) bytes.writeUInt8(damaged[1], damaged[0] % bytes.length);
      isAccepted(bytes);
    }),
    { numRuns: process.env["CFS_LONG"] === "1" ? 50_000 : 1500 },
  );
});

test("a frame beyond a limit is refused before its body comes", () => {
  for (const [index, value] of [headBytesMax + 1, payloadBytesMax + 1, 3].entries()) {
    const prefix = Buffer.alloc(12);
    prefix.writeUInt32LE(value, 4 * index);
    expect(() => new FrameParser().push(prefix)).toThrow("a frame has a head of");
  }
  expect(() => parseRequest({ call: "stat", paths: Array.from({ length: 4097 }, () => "/") })).toThrow("at most 4096");
});
