/** Each damage to a queue is found, and its repair makes the worker look again. */
import { rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { expect, test } from "vitest";
import { applyCommand } from "../apply.ts";
import { decodeCommand, encodeCommand } from "../format/command-format.ts";
import { big8, loggedParcelsKey } from "../format/keys.ts";
import { homesCodec } from "../references/reference-format.ts";
import { atRest } from "../rests/rest-format.ts";
import { listKeysOf, recordKey, restHeadKey } from "../rests/rest-state.ts";
import { rulesVersionMax } from "../rules-version.ts";
import { KvState } from "../state/kv-state.ts";
import { entriesPerRun } from "../state/records.ts";
import { isSuspected } from "../testing/interrupted-pass.ts";
import { root, World } from "../testing/world.ts";
import { lostMark, rootsMark, taskCodec, taskSumKey } from "../tier/tier-tasks.ts";
import { checkState } from "./check.ts";

const parcel = { ino: 77, part: 1 };
const record = { ...atRest, dueSec: 9, waitingBytes: 500 };
const [listKey] = listKeysOf(parcel, record);
const taskKey = `Q\x04${big8(5)}`;
const garbage = Uint8Array.of(99);

function sample(): World {
  const world = new World();
  const [ino, change] = [world.newInode(), { caller: root, time: world.time() }];
  world.must({ type: "raiseRules", version: rulesVersionMax });
  world.must({ type: "changeRests", stamp: 1, walk: "ended", noted: [], reviews: [{ ...parcel, ...record, slot: 0 }] });
  const node = { kind: "file", mode: 0o644, umask: 0, rdev: 0, target: null } as const;
  world.must({ type: "makeNode", parent: rootInode, name: "f" as Name, ino, ...node, ...change });
  const write = { type: "write", setTimes: true, killSetId: false, spill: false, ...change } as const;
  world.must({ ...write, ino, offsetBytes: 0, lengthBytes: 100, source: { kind: "payload" } }, entriesPerRun);
  world.must({ type: "changeFigures", kind: "savings", basis: [1], amounts: [2] });
  world.server.tierTasks.change({ kind: "addTask", queue: "marks", name: rootsMark, numbers: [3] });
  for (const id of [5, 6]) world.server.tierTasks.change({ kind: "addTask", queue: "coming", name: big8(id), numbers: [] });
  world.server.tierTasks.change({ kind: "endTask", queue: "coming", name: big8(6), round: 1, numbers: [] });
  world.flush();
  return world;
}

type Claim = (state: KvState) => boolean;
const isDue: Claim = ({ rests }) => rests.recordOf(parcel).dueSec === 0;
const walksAgain: Claim = ({ rests }) => rests.head.stamp === 0 && rests.head.waitingBytes === 500;
const searchesAgain: Claim = ({ tierTasks }) => tierTasks.numbersOf("marks", lostMark) !== null;
const hasNoList: Claim = ({ loggedParcels }) => loggedParcels.of(1) === null;

test.each<[string, string, Uint8Array | null, Claim]>([
  ["a lost entry of the mover", listKey, null, isDue],
  ["an entry in the wrong slot", listKeysOf(parcel, { ...record, dueSec: 10 })[0], garbage, isDue],
  ["a cut key", listKey.slice(0, 9), garbage, (state) => !isDue(state)],
  ["a lost parcel", recordKey(parcel), null, isDue],
  ["an undecodable parcel", recordKey(parcel), garbage, isDue],
  ["a lost head", restHeadKey, null, walksAgain],
  ["an undecodable head", restHeadKey, garbage, walksAgain],
  ["a lost task", taskKey, null, searchesAgain],
  ["an undecodable task", taskKey, garbage, ({ tierTasks }) => tierTasks.numbersOf("coming", big8(5)) !== null],
  ["a search that has jumped", `Q\0${rootsMark}`, taskCodec.encode({ round: 1, numbers: [4] }), searchesAgain],
  ["an undecodable checksum", taskSumKey, garbage, searchesAgain],
  ["a short list of the packer", loggedParcelsKey(1), homesCodec.encode([]), hasNoList],
  ["an undecodable list", loggedParcelsKey(1), garbage, hasNoList],
  ["a list without a run", loggedParcelsKey(2), homesCodec.encode([]), (state) => !hasNoList(state)],
  ["an undecodable count", "v\x01\x01", garbage, ({ figures }) => figures.get("savings") === null],
])("%s", async (_name, key, value, holds) => {
  const { kv } = sample();
  expect(await isSuspected(kv)).toBe(false);
  kv.write([{ key, value }]);
  expect(await isSuspected(kv)).toBe(true);
  const items = (await checkState([kv])).flatMap(({ mends }) => mends.filter((mend) => mend.kind === "queue"));
  expect(items).not.toEqual([]);
  const state = new KvState(kv);
  applyCommand(state, decodeCommand(encodeCommand({ type: "mend", items })), { clientId: null, payloadIndex: null });
  kv.write(state.encodeDirty());
  expect([await checkState([kv]), holds(state)]).toEqual([[], true]);
});

test("tasks without a checksum stay without one", async () => {
  const { kv } = sample();
  kv.write([{ key: taskSumKey, value: null }]);
  const state = new KvState(kv);
  state.tierTasks.notePolicy(rootInode);
  kv.write(state.encodeDirty());
  expect(await checkState([kv])).toEqual([]);
});
