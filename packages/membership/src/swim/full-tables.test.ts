/** Nodes agree on many members and values, and also on what they leave out at a limit. */
import { afterEach, expect, test } from "vitest";
import { GossipSimulation } from "../testing/gossip-simulation.ts";
import { aliveOf, Stranger, swimOf } from "../testing/stranger.ts";
import type { Message } from "./messages.ts";
import { limits } from "./options.ts";
import type { Swim } from "./swim.ts";

const tombstones = (prefix: string, length: number): Message[] =>
  Array.from({ length }, (_, at) => ({ type: "left", name: `${prefix}${at}`, incarnation: 1 }));
const viewOf = (swim: Swim): string[] =>
  swim
    .members()
    .map(({ name, state }) => `${name} ${state}`)
    .sort();

const usualLimits = { ...limits };
afterEach(() => void Object.assign(limits, usualLimits));

function tell(swim: Swim, messages: readonly Message[], clockMs = 0): void {
  const stranger = Object.assign(new Stranger(swim), { clockMs });
  for (const message of messages) stranger.say([message]);
}

test.each([
  [5_000, null],
  [200, 100],
])("nodes agree after %i tombstones with the limit %s, and a new member gets in", (count, limit) => {
  const membersMax = limit ?? limits.membersMax;
  Object.assign(limits, { membersMax });
  const simulation = new GossipSimulation({ seed: 1 });
  for (const name of ["n0", "n1"]) simulation.act(simulation.add(name).name, (swim) => tell(swim, tombstones(`${name}-`, count / 2)));
  simulation.join("n1", "n0");
  simulation.run(3_000);
  simulation.add("new");
  simulation.join("new", "n1");
  const views = (): string[][] => simulation.liveNodes.map(({ swim }) => viewOf(swim));
  for (let round = 0; round < 40 && new Set(views().map(String)).size > 1; round++) simulation.run(1_000);
  expect(new Set(views().map(String)).size).toBe(1);
  expect(views()[0].filter((line) => line.endsWith("alive"))).toEqual(["n0 alive", "n1 alive", "new alive"]);
  expect(views()[0]).toHaveLength(Math.min(count + 3, membersMax));
});

test("a full table has the same living members in any order of their claims", () => {
  Object.assign(limits, { membersMax: 50 });
  const claims = [...tombstones("t", 60), ...Array.from({ length: 60 }, (_, at) => aliveOf(`m${at}`))];
  const [one, other] = [swimOf(), swimOf()];
  tell(one, claims);
  tell(other, claims.toReversed());
  expect(viewOf(one)).toEqual(viewOf(other));
  expect(viewOf(one).filter((line) => line.endsWith("alive"))).toHaveLength(50);
});

test.each([
  [60, null],
  [30, 16],
])("nodes agree on %i values with the limit %s", (count, limit) => {
  Object.assign(limits, { itemsMax: limit ?? limits.itemsMax });
  const simulation = new GossipSimulation({ seed: 2 });
  simulation.cluster(5, 10_000);
  const names = Array.from({ length: count }, (_, at) => `v${at}`);
  for (const [at, name] of names.entries()) simulation.act(`n${at % 5}`, (swim) => swim.broadcast(name, 1, new Uint8Array(1 + 100 * at)));
  simulation.run(60_000);
  const held = simulation.liveNodes.map(({ swim }) => names.filter((name) => swim.value(name) !== null));
  expect(held).toEqual(Array(5).fill(held[0]));
  expect(held[0]).toHaveLength(limit ?? count);
});
