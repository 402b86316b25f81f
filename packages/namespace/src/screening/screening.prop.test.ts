/** A frozen shard shows one moment, wherever batches end, and its formats survive any bytes. */
import { rootInode } from "@cfs/core";
import type { SegmentId } from "@cfs/core";
import fc from "fast-check";
import { expect, test } from "vitest";
import { pagesOf } from "../check/stream.ts";
import { xattrKey } from "../format/keys.ts";
import type { KvReader } from "../kv/ordered-kv.ts";
import { runs } from "../testing/runs.ts";
import { tinyCaches, World } from "../testing/world.ts";
import { listOldKeys } from "./frozen-view.ts";
import type { ChangeScreening } from "./screening-format.ts";
import { progressCodec, progressIn, screeningBeginning, suspectFragment } from "./screening-progress.ts";

const [id, progress] = [7, Uint8Array.of(1)];
const change = (world: World, one: ChangeScreening["change"]): void => world.must({ type: "changeScreening", change: one });
const moves = fc.array(fc.record({ name: fc.nat(7), value: fc.nat(2), after: fc.nat(3) }), { maxLength: 40, size: "max" });

async function textOf(kv: KvReader, letters: string, limit = 100): Promise<string[]> {
  const pages = await Promise.all(Array.from(letters, (letter) => Array.fromAsync(pagesOf(kv, letter, limit))));
  return pages.flat(2).map(({ key, value }) => `${key}=${value.join()}`);
}

test("the view stays as it was, and replicas with other batches store the same", async () => {
  const property = fc.asyncProperty(moves, moves, moves, async (before, during, after) => {
    const [leader, follower, stopped] = [new World(tinyCaches), new World(tinyCaches), new World()];
    const play = (list: typeof before, worlds = [leader, follower]): void => {
      for (const move of list) {
        for (const { server } of worlds) server.setXattr(rootInode, `${move.name}`, move.value === 0 ? null : Uint8Array.of(move.value));
        if (move.after > 0) leader.flush();
      }
    };
    play(before, [leader, follower, stopped]);
    stopped.flush();
    for (const world of [leader, follower]) change(world, { kind: "begin", id, progress });
    leader.restart();
    const reading = [leader, follower].map(({ server }) => textOf(server.frozen.view(id), "X", 3));
    for (const move of during) await Promise.resolve(play([move]));
    for (const text of await Promise.all(reading)) expect(text).toEqual(await textOf(stopped.kv, "X"));
    for (const key of during.map(({ name }) => xattrKey(rootInode, `${name}`))) {
      expect(leader.server.frozen.view(id).get(key)).toEqual(stopped.kv.get(key));
      expect(follower.server.xattr(rootInode, key.slice(9))).toEqual(leader.server.xattr(rootInode, key.slice(9)));
    }
    for (const world of [leader, follower]) change(world, { kind: "note", id, isFrozen: false, progress });
    play(after);
    for (const world of [leader, follower]) world.flush();
    expect(await textOf(leader.kv, "Xij")).toEqual(await textOf(follower.kv, "Xij"));
  });
  await fc.assert(property, { numRuns: runs(60), seed: 1 });
});

test("late commands change nothing, and a drop deletes only old values", async () => {
  const world = new World();
  const { frozen } = world.server;
  change(world, { kind: "begin", id, progress });
  world.server.setXattr(rootInode, "a", Uint8Array.of(1));
  world.flush();
  const keys = [...(await listOldKeys(frozen.kv, undefined, 9)), xattrKey(rootInode, "a")];
  change(world, { kind: "drop", id, keys });
  change(world, { kind: "end", id: id - 1 });
  change(world, { kind: "note", id: id - 1, isFrozen: false, progress });
  expect([frozen.isFrozenFor(id), await textOf(frozen.view(id), "X")]).toEqual([true, []]);
  for (const isFrozen of [false, true]) change(world, { kind: "note", id, isFrozen, progress });
  change(world, { kind: "begin", id, progress });
  expect(frozen.isFrozenFor(id)).toBe(false);
  for (const some of [keys, []]) change(world, { kind: "drop", id, keys: some });
  change(world, { kind: "end", id });
  world.flush();
  expect(await textOf(world.kv, "Xij")).toHaveLength(1);
});

test("the spans stay few, and hold each suspect", () => {
  const begun = screeningBeginning(1, 1);
  const ids = Array.from({ length: 3000 }, (_, at) => (1 + at * 50 + ((at * at) % 47)) as SegmentId);
  for (const one of ids) suspectFragment(begun, one, one % 2);
  const { spans } = progressCodec.decode(progressCodec.encode(begun));
  expect(ids.filter((one) => !spans.some(([first, last]) => first <= one && one <= last))).toEqual([]);
});

test("damaged progress is read as none, or as one that can be stored again", () => {
  fc.assert(
    fc.property(fc.nat(30), fc.uint8Array(), (at, noise) => {
      const sound = progressCodec.encode(screeningBeginning(1e12, 99));
      const read = progressIn({
        id,
        isFrozen: true,
        progress: Buffer.concat([sound.subarray(0, at), noise, sound.subarray(at + noise.length)]),
      });
      expect(read && progressCodec.decode(progressCodec.encode(read))).toEqual(read);
    }),
    { numRuns: runs(300), seed: 1 },
  );
});
