/** Which segments a read plan opens to a mount. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { ReadPlanner } from "./read-planner.ts";

test("a restricted mount gets no segment that holds another file or removed data", async () => {
  await using bed = await EngineBed.start();
  const { shards, segments: store } = bed.engine;
  const planner = new ReadPlanner({ shards, store, tickets: { issue: () => Buffer.from("ticket") }, addressOf: () => "node:1" });
  const kinds = (ino: InodeNumber, isRestricted: boolean): string[] =>
    planner.plan({ ino, offsetBytes: 100_000, lengthBytes: 400_000, isRestricted }).map(({ kind }) => kind);
  const [alone, mixed, secret] = [await bed.create(), await bed.create(), await bed.create()];
  await bed.write({ ino: alone, offsetBytes: 0, lengthBytes: 1_500_000 });
  await bed.write({ ino: mixed, offsetBytes: 0, lengthBytes: 700_000 }, { ino: secret, offsetBytes: 0, lengthBytes: 5_000 });
  expect([kinds(alone, true), kinds(mixed, true), kinds(mixed, false)]).toEqual([["plain"], ["server"], ["plain"]]);
  await bed.punch(alone, 200_000, 10);
  expect([kinds(alone, true), kinds(alone, false)]).toEqual([["server"], ["plain", "server", "plain"]]);
});

test("in a snapshot it gets the segments that the file had then, if nothing else is in them", async () => {
  await using bed = await EngineBed.start();
  const { shards, segments: store, snapshots } = bed.engine;
  const planner = new ReadPlanner({ shards, store, tickets: { issue: () => Buffer.from("ticket") }, addressOf: () => "node:1" });
  const [alone, mixed, secret] = [await bed.create(), await bed.create(), await bed.create()];
  const range = { offsetBytes: 0, lengthBytes: 500_000 };
  await bed.write({ ino: alone, ...range });
  await bed.write({ ino: mixed, ...range }, { ino: secret, offsetBytes: 0, lengthBytes: 5_000 });
  const ids = (ino: InodeNumber, cut?: number) =>
    planner.plan({ ino, ...range, isRestricted: true }, cut).map((one) => ("segment" in one ? one.segment.id : undefined));
  const before = ids(alone);
  const { cut } = (await snapshots.create({ name: "s" as Name, isScheduled: false }, async () => ({ root: rootInode, path: "/" })))
    .snapshot;
  for (const ino of [alone, mixed]) await bed.write({ ino, ...range });
  expect([ids(alone, cut), ids(mixed, cut)]).toEqual([before, [undefined]]);
  expect(new Set([...before, ...ids(alone), ...ids(mixed), undefined]).size).toBe(4);
});

test("it gets the segments of several writers of one file, which reach far", async () => {
  await using bed = await EngineBed.start();
  const { shards, segments: store } = bed.engine;
  const planner = new ReadPlanner({ shards, store, tickets: { issue: () => Buffer.from("ticket") }, addressOf: () => "node:1" });
  const [ino, lengthBytes] = [await bed.create(), 50_000];
  for (const rank of [0, 1]) await bed.write(...[0, 2, 70].map((at) => ({ ino, offsetBytes: (at + rank) * lengthBytes, lengthBytes })));
  const plan = planner.plan({ ino, offsetBytes: 0, lengthBytes: 4 * lengthBytes, isRestricted: true });
  expect(plan.map(({ kind }) => kind)).toEqual(["plain", "plain", "plain", "plain"]);
  const stride = { strideBytes: 2 * lengthBytes, count: 2 };
  const bytesOf = (isRestricted: boolean): number =>
    planner
      .plan({ ino, offsetBytes: 0, lengthBytes, isRestricted, stride })
      .reduce((sum, piece) => sum + (piece.kind === "server" ? 0 : piece.lengthBytes), 0);
  await bed.punch(ino, 70 * lengthBytes, 10);
  expect([bytesOf(false), bytesOf(true)]).toEqual([2 * lengthBytes, 0]);
});

test("a mount before 0.4.0 gets no segment whose fragments are too long for it", async () => {
  await using bed = await EngineBed.start();
  const { shards, segments: store } = bed.engine;
  const planner = new ReadPlanner({ shards, store, tickets: { issue: () => Buffer.from("ticket") }, addressOf: () => "node:1" });
  const range = { ino: await bed.create(), offsetBytes: 0, lengthBytes: 900_000 };
  await bed.write(range);
  const [segment] = await bed.segments();
  const kindOf = (blockCount: number, isEarlier: boolean) => {
    using _long = vi.spyOn(shards, "segment").mockReturnValue({ ...segment, fragmentBytes: blockCount * 4096 });
    return planner.plan({ ...range, isEarlier })[0].kind;
  };
  expect([kindOf(640, true), kindOf(641, true), kindOf(641, false)]).toEqual(["plain", "server", "plain"]);
});
