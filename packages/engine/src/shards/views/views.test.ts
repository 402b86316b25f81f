import { inodeNumber, rootInode, systemClock } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { applyCommand, KvState, live, MemoryKv, rulesVersionMin, rulesWithViewFacts, shardOf } from "@cfs/namespace";
import { expect, test } from "vitest";
import type { Shards } from "../shards.ts";
import { Team } from "../team.ts";
import { Views } from "./views.ts";

const owners = [1, 2, 2, 3];
const cut = 5;
const inos = Array.from({ length: 256 }, (_, at) => inodeNumber(at + 2, at % owners.length));
const factsOf = (ino: InodeNumber): object | null =>
  ino === inos[9] ? null : { kind: "file", sizeBytes: ino, uid: 7, mtimeSec: 8, mtimeNsec: 9 };

test.each([
  [rulesWithViewFacts, { viewFacts: 2 }],
  [rulesVersionMin, { viewInode: 192 }],
])("under rules %i, 256 inodes on three nodes take these calls: %j", async (rulesVersion, expected) => {
  const counts: Record<string, number> = {};
  const send = async (node: number, name: string, args: readonly unknown[]): Promise<unknown> => {
    counts[name] = (counts[name] ?? 0) + 1;
    return teams[node - 1]?.answer(name, args);
  };
  const teams: Team[] = [1, 2, 3].map((self) => new Team({ send, clock: systemClock() }, self, { epoch: 1, owners }));
  const [views] = teams.map((team) => {
    const inode = (ino: InodeNumber): object | null => {
      expect(team.isOwn(shardOf(ino, owners.length))).toBe(true);
      return factsOf(ino) && { ...factsOf(ino), xattrNames: [] };
    };
    const state = { prefetch: () => null, at: (asked: number) => (asked === cut ? { inode } : null) };
    const shards = { team, offer: team.offer.bind(team), count: owners.length, map: { rulesVersion }, ofInode: () => ({ state }) };
    return new Views(shards as unknown as Shards);
  });
  expect(await views?.facts(cut, inos)).toEqual(inos.map(factsOf));
  expect(counts).toEqual(expected);
});

test("the facts of live inodes have the last change, and leave the cache as it is", async () => {
  const kv = new MemoryKv();
  const writer = new KvState(kv);
  const format = {
    type: "format",
    clusterId: "c",
    shard: 0,
    shardCount: 1,
    drives: [],
    uid: 7,
    gid: 0,
    time: { sec: 1, nsec: 0 },
  } as const;
  applyCommand(writer, format, { clientId: null, payloadIndex: null });
  kv.write(writer.encodeDirty());
  const state = new KvState(kv);
  const team = new Team({ send: () => expect.unreachable(), clock: systemClock() }, 1, { epoch: 1, owners: [1] });
  const views = new Views({ team, offer: team.offer.bind(team), count: 1, ofInode: () => ({ state }) } as unknown as Shards);
  const { cleanCount } = state;
  expect(await views.facts(live, [rootInode, inodeNumber(99, 0)])).toMatchObject([{ kind: "directory", uid: 7 }, null]);
  expect(state.cleanCount).toBe(cleanCount);
  const root = state.inode(rootInode) ?? expect.unreachable();
  state.changeInode({ ...root, uid: 8 });
  expect(await views.facts(live, [rootInode])).toMatchObject([{ uid: 8 }]);
  state.removeInode(root);
  expect(await views.facts(live, [rootInode])).toEqual([null]);
});
