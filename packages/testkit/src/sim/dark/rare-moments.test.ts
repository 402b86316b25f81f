/** Moments that random faults do not bring about. lease-watch.ts fails on leases that conflict. */
import { slotOfKey } from "@cfs/core";
import type { ClientId, Name } from "@cfs/core";
import { firstGroup } from "@cfs/engine";
import { decodeServerMessage, encodeClientMessage, sessionVersion } from "@cfs/session";
import { expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import { plainFile } from "../mount/crowd-program.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import type { MountRules } from "../mount/mount-rules.ts";
import { superuser } from "../mount/mount-user.ts";
import { DarkSite } from "./dark-site.ts";
import { farFile } from "./fail-over-stories.ts";

async function start(rules: Partial<MountRules> = {}): Promise<DarkSite> {
  const site = new DarkSite(new Simulation({ seed: 1 }), { ...standardMountRules, ...rules }, 5);
  site.wires.delayMeanUs = 100;
  await site.start();
  return site;
}

test("a new directory goes back with its recalled slot, which is on another node than its parent", async () => {
  const site = await start();
  const [[holder, maker, taker], { path, leader }] = [site.mounts, await farFile(site)];
  const inoOf = async (name: string) => (await site.on(holder, "a stat", (shell) => shell.stat(name))).ino;
  const beside = await inoOf(path);
  const slot = { key: slotOfKey(beside), mode: "write" } as const;
  // An operation keeps its pin only while it waits for a higher slot.
  let parent = beside;
  while (slotOfKey(parent) <= slot.key) parent = await inoOf(await site.directoryIn(0));
  await site.finish("the slot is unused", taker.session.takeLeases([slot]));
  // As while a claim is missing there.
  vi.spyOn(site.server(leader).service!.engine.sharing, "freshSlots").mockReturnValue([]);

  /** The kernel of the maker holds the recall up until `forget`. */
  const recall = async () => {
    await site.finish("a file is open", Promise.resolve(maker.vfs.open(beside, 0, superuser)));
    const { promise, resolve: forget } = Promise.withResolvers<void>();
    maker.vfs.onInvalidate = (_, confirm) => void promise.then(confirm);
    const taken = taker.session.takeLeases([slot]);
    await site.until("the slot is recalled", () => maker.vfs.leases.isRecalled(slot.key), 1);
    return { forget, taken };
  };

  holder.node.process.pause();
  // An operation pins only after it has met a recall in several attempts.
  const first = await recall();
  const vain = vi.spyOn(maker.vfs.leases, "whenGivenBack").mockResolvedValue();
  const making = Promise.resolve(maker.vfs.makeNode(parent, "new" as Name, { ...plainFile, kind: "directory", beside }, superuser));
  await site.pass(0.1);
  vain.mockRestore();
  first.forget();
  await site.until("the maker has pinned the new number", () => maker.vfs.leases.isPinned(slot.key), 1);
  const { forget, taken } = await recall();
  holder.node.process.resume();
  // A request takes the command along. When that is durable, the release may pass other frames.
  const durable = making.then(() => maker.session.takeLeases([{ key: parent, mode: "write" }]));
  // A moment later the maker asks again, because its file is open.
  const held = taken.then(() => maker.vfs.leases.heldIn(slot.key));
  await site.finish("the slot is taken", Promise.all([held, durable.then(() => maker.node.process.after(1_000, forget))]));
  expect(await held).toEqual([]);
});

test("a coordinator whose licence had a gap trusts no session when it is replaced", async () => {
  const site = await start();
  const [{ sessions, shards }, [{ session, node }]] = [site.engine, site.mounts];
  const { tenures, team } = shards;
  const renew = vi.spyOn(tenures.licence, "renew").mockReturnValue();
  await site.until("the licence has ended", () => !tenures.licence.isValid);
  renew.mockRestore();
  await site.until("it is renewed", () => tenures.licence.isValid);
  expect(sessions.has(session.clientId)).toBe(true);
  node.process.pause();
  site.server(team.self).replicas?.driver.steer(firstGroup, (raft) => raft.resign());
  await site.sim.run(site.sim.nowUs + 1e6, () => tenures.at(0) === undefined);
  expect(sessions.has(session.clientId)).toBe(false);
});

test("a mount that cannot reach one node holds nobody up for ever on another", async () => {
  const site = await start();
  const [[other, mount], { path, leader }] = [site.mounts, await farFile(site)];
  const paths = [path, `${await site.directoryIn(0)}/file`] as const;
  for (const one of paths) await site.on(mount, "a write", (shell) => shell.write(one, "old"));
  site.wires.partition((...ends) => ends.includes(leader) && ends.includes(mount.node.process.id));
  for (const one of paths)
    await site.finish(
      "a write",
      site.begin(mount, (shell) => shell.write(one, "new")),
      1,
    );
  await site.on(other, "a read on the other node", (shell) => shell.tree(paths[1]), 30);
  site.wires.partition(() => false);
  await site.on(mount, "the mount is back", (shell) => shell.stat(""), 5);
  for (const one of paths) expect(await site.on(other, "a read", (shell) => shell.tree(one))).toEqual({ [one]: "new" });
});

test("a node sends a mount on while an earlier hello of it waits for the coordinator", async () => {
  const site = await start();
  const { node } = site.mounts[0];
  const { team } = site.engine.shards;
  const other = team.others[0]!;
  const mount = { clientId: "a".repeat(32) as ClientId, host: "", mountpoint: "", isAlone: false, isReturning: true, knowsRoutes: true };
  const greet = async (epoch: number): Promise<string[]> => {
    const connection = await site.finish("it connects", site.wires.connect(node.process, other, "Session", new AbortController().signal));
    const heard: string[] = [];
    connection.onClosed = () => undefined;
    connection.onFrames = (frames) => void heard.push(...frames.map(({ head }) => decodeServerMessage(head).type));
    const head = encodeClientMessage({ type: "hello", version: sessionVersion, durableSeq: 0, epoch, isJoining: epoch > 0, ...mount });
    connection.send({ head, payload: [] });
    await site.pass(0.2);
    return heard;
  };
  site.wires.partition((...ends) => ends.includes(other) && !ends.includes(node.process.id));
  expect([await greet(team.epoch), await greet(0)]).toEqual([[], ["servers", "rejected"]]);
});
