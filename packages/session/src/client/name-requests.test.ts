/** Requests for names of blocks, while shards are dark or on their way to another server. */
import { ByteReader, ByteWriter, CfsError } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { decodeBlockNames, encodeBlockNames, readBlockNamesRequest, writeBlockNamesRequest } from "../format/block-names-format.ts";
import type { WantedBlocks } from "../format/block-names-format.ts";
import type { Lane } from "./lane.ts";
import { Lanes } from "./lanes.ts";
import { isMisrouted, NameRequests } from "./name-requests.ts";

const name: string = "n".repeat(16);
const fileOf = (shard: number, count: number = 1): WantedBlocks => ({ cut: 0, ino: shard as InodeNumber, firstBlock: 0, count });
const laneOf = (...shards: number[]): Lane => ({ shards: new Map(shards.map((shard) => [shard, "claimed"])) }) as unknown as Lane;

test.each([
  ["claimed", 1, [[1, 0]], [name]],
  ["moved", 2, [[2], [0]], [name]],
  ["unclaimed", 3, [[0]], "waits"],
  ["dark", 4, [[0]], [null]],
])("a shard that is %s holds up no other", async (_what, shard, requests, result) => {
  const near = laneOf(0, 1);
  const far = laneOf(2);
  const lanes = new Lanes({ servers: [0, 0, 1, 0, 0], dark: [4] });
  lanes.route([near, far], [near, near, far, near, null]);
  const sent: number[][] = [];
  const names = new NameRequests({
    shardOf: (ino) => ino,
    ask: async (request) => {
      if (isMisrouted(lanes, request)) throw new CfsError("AGAIN", "misrouted");
      if (!lanes.takes(request)) await Promise.withResolvers().promise;
      sent.push(request.files.map(({ ino }) => ino));
      return { body: encodeBlockNames({ isSecret: true, files: request.files.map(() => [name]) }) };
    },
  });
  const first = names.namesOf(fileOf(shard), 0).then((answer) => answer.names);
  expect(await names.namesOf(fileOf(0, 2), 0)).toEqual({ names: [name, null], isSecret: true });
  expect(await Promise.race([first, new Promise((resolve) => setImmediate(resolve, "waits"))])).toEqual(result);
  expect(sent).toEqual(requests);
});

test.each([[[0]], [[65]], [Array<number>(9).fill(64)]])("a request for %j blocks is refused", (counts) => {
  const writer = new ByteWriter(64);
  writeBlockNamesRequest(writer, { kind: "blockNames", files: counts.map((count) => fileOf(1, count)) });
  expect(() => readBlockNamesRequest(new ByteReader(writer.take(), "request"))).toThrow(/^CORRUPT/);
});

test("any reply gives whole names, or CORRUPT", () => {
  const isSound = (body: Uint8Array): boolean => {
    try {
      return decodeBlockNames(body)
        .files.flat()
        .every((one) => one === null || one.length === 16);
    } catch (reason) {
      return reason instanceof CfsError && reason.code === "CORRUPT";
    }
  };
  expect(fc.check(fc.property(fc.uint8Array({ max: 3 }), isSound), { seed: 1, numRuns: 500 }).counterexample).toBeNull();
});
