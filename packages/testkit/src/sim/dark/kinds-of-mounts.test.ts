/** Mounts of 0.2.0 and those with a write-back cache, beside others and while shards move. */
import { CfsError, slotOfKey } from "@cfs/core";
import type { FileLock, InodeNumber } from "@cfs/core";
import { describe, expect, test, vi } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import type { Mounted, MountNode } from "../mount/mount-node.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { DarkSite, hasEnded } from "./dark-site.ts";
import { farFile } from "./fail-over-stories.ts";

function lockOn(ino: InodeNumber): FileLock {
  return { ino, kind: "range", type: "write", begin: 0n, end: 0n, owner: "0".repeat(16), pid: 1 };
}

function outcomeOf(work: Promise<unknown>): Promise<string> {
  return work.then(() => "granted").catch((reason: unknown) => CfsError.from(reason).code);
}

class Bed extends DarkSite {
  static async open(serverCount: number): Promise<Bed> {
    const bed = new Bed(new Simulation({ seed: 1 }), standardMountRules, serverCount);
    await bed.start();
    return bed;
  }

  async unmount({ session, node }: Mounted): Promise<MountNode> {
    await this.finish("a mount ends", session.close());
    node.crash();
    return node;
  }

  async remount(mount: Mounted, kind: "isEarlier" | "isAlone"): Promise<Mounted> {
    const node = await this.unmount(mount);
    node[kind] = true;
    node.start();
    await this.until("it is back", () => node.mounted !== null);
    return node.mounted as Mounted;
  }

  tries({ session }: Mounted, ino: InodeNumber): Promise<string> {
    return this.finish("a lock is tried", outcomeOf(session.lock(lockOn(ino), false)));
  }

  async restart(node: number): Promise<void> {
    const { epoch } = this.engine.shards.team;
    this.server(node).crash("kill");
    this.server(node).start();
    await this.until("the next roster serves", () => (this.servers.engine?.shards.team.epoch ?? 0) > epoch);
  }

  cutOff(...mounts: readonly Mounted[]): void {
    this.wires.partition((...ends) => mounts.some(({ node }) => ends.includes(node.process.id)));
  }
}

/** The earlier mount has an fcntl lock on a file that the coordinator does not serve. */
async function lockedByEarlier() {
  const bed = await Bed.open(3);
  const { path, leader } = await farFile(bed);
  const { team } = bed.engine.shards;
  const present = bed.mounts[0];
  const earlier = await bed.remount(bed.mounts[3], "isEarlier");
  const { ino } = await bed.on(earlier, "the file is found", (shell) => shell.stat(path));
  expect([await bed.tries(earlier, ino), team.isOver]).toEqual(["granted", false]);
  return { bed, present, earlier, ino, leader };
}

describe("a mount of 0.2.0", { timeout: 120_000 }, () => {
  test("keeps its lock against a new mount when the node of the file or the coordinator restarts", async () => {
    const { bed, present, earlier, ino, leader } = await lockedByEarlier();
    const waiting = present.session.lock(lockOn(ino), true);
    const isGranted = hasEnded(waiting);
    for (const node of [leader, bed.engine.shards.team.self]) {
      await bed.restart(node);
      await bed.settled();
    }
    expect([isGranted(), earlier.suspensionCount]).toEqual([false, 0]);
    await bed.finish("the lock changes hands", Promise.all([earlier.session.unlock(lockOn(ino)), waiting]));
    expect(await bed.tries(earlier, ino)).toBe("AGAIN");
  });

  test("is the victim of a deadlock with a new mount", async () => {
    const { bed, present, earlier, ino } = await lockedByEarlier();
    const name = await bed.directoryIn(0);
    const near = (await bed.on(present, "it is found", (shell) => shell.stat(name))).ino;
    await bed.tries(present, near);
    const isOver = hasEnded(present.session.lock(lockOn(ino), true));
    await bed.pass(1);
    expect(await bed.finish("a wait fails", outcomeOf(earlier.session.lock(lockOn(near), true)))).toBe("DEADLOCK");
    expect(isOver()).toBe(false);
  });

  test("unlocks only when its writes at the coordinator are applied", async () => {
    const { bed, present, earlier, ino } = await lockedByEarlier();
    const name = await bed.directoryIn(0);
    await bed.on(earlier, "a file is made", (shell) => shell.write(`${name}/file`, "old"));
    const { barrier } = bed.engine.shards;
    barrier.hold();
    await bed.finish(
      "it is removed",
      bed.begin(earlier, (shell) => shell.remove(`${name}/file`)),
    );
    const unlocked = earlier.session.unlock(lockOn(ino));
    await bed.pass(0.5);
    expect(await bed.tries(present, ino)).toBe("AGAIN");
    barrier.open();
    await bed.finish("it unlocks", unlocked);
    expect(await bed.tries(present, ino)).toBe("granted");
  });

  test("gets no lock by a call of its earlier connections", async () => {
    const { bed, present, earlier, ino, leader } = await lockedByEarlier();
    const { earlierMounts } = (bed.server(leader).service ?? expect.unreachable()).engine.sessions;
    const take = vi.spyOn(earlierMounts, "take");
    await bed.tries(earlier, ino);
    const [late] = take.mock.lastCall ?? expect.unreachable();
    await bed.finish("it unlocks", earlier.session.unlock(lockOn(ino)));
    earlierMounts.take(late);
    expect(await bed.finish("a test", present.session.testLock(lockOn(ino)))).toBeNull();
    earlier.node.reconnect();
    await bed.settled();
    expect(() => earlierMounts.take(late)).toThrow("NOT_FOUND");
  });

  test.each(["one", "all"])("learns that others have taken %s of its locks in an outage", async (kind) => {
    const { bed, present, earlier, ino, leader } = await lockedByEarlier();
    const onLockTaken = vi.spyOn(earlier.session.listener ?? expect.unreachable(), "onLockTaken");
    bed.cutOff(earlier);
    await bed.finish("the lock is taken", present.session.lock(lockOn(ino), true));
    if (kind === "all") bed.server(leader).service?.engine.sharing.suspend(earlier.session.clientId, "all");
    bed.cutOff();
    await bed.settled();
    expect(onLockTaken).toHaveBeenCalledWith({ ino, kind: "range" }, true);
  });
});

describe.each([1, 3])("a mount with a write-back cache, at %i servers", { timeout: 120_000 }, (serverCount) => {
  test("stays alone when another one reaches the next coordinator first, until it is suspended", async () => {
    const bed = await Bed.open(serverCount);
    const [first, ...others] = bed.mounts;
    for (const other of others) await bed.unmount(other);
    const alone = await bed.remount(first, "isAlone");
    const { node: rival } = others[0];
    rival.start();
    bed.cutOff(alone);
    await bed.restart(bed.engine.shards.team.self);
    await bed.pass(1);
    bed.cutOff();
    await bed.on(alone, "it works", (shell) => shell.write("file", "text"));
    expect([rival.mounted === null, alone.suspensionCount]).toEqual([true, 0]);
    alone.node.crash();
    await bed.until("the other one gets its turn", () => rival.mounted !== null);
  });

  test("is not admitted together with another one", async () => {
    const bed = await Bed.open(serverCount);
    const nodes = [];
    for (const mount of bed.mounts) nodes.push(await bed.unmount(mount));
    const { barrier } = bed.engine.shards;
    barrier.hold();
    for (const node of nodes) Object.assign(node, { isAlone: true }).start();
    await bed.pass(0.5);
    barrier.open();
    await bed.pass(2);
    expect(nodes.filter(({ mounted }) => mounted !== null).length).toBe(1);
  });
});

test("the next coordinator is asked for an epoch only beside a write-back cache, as 0.3.0 needs it", async () => {
  const bed = await Bed.open(3);
  const asksAfterFailOver = async (): Promise<boolean> => {
    // The restarted server can win the election, and has new streams then.
    using spy = vi.spyOn(Object.getPrototypeOf(bed.server(1).serving!.streams), "call");
    await bed.restart(bed.engine.shards.team.self);
    await bed.settled();
    const offers = spy.mock.settledResults.filter((_, at) => spy.mock.calls[at]?.[2] === "offer");
    return offers.some(({ value }) => (value as { needsEpochs?: boolean } | undefined)?.needsEpochs === true);
  };
  expect(await asksAfterFailOver()).toBe(false);
  const [first, ...others] = bed.mounts;
  for (const other of others) await bed.unmount(other);
  const alone = await bed.remount(first, "isAlone");
  await bed.settled();
  expect(await asksAfterFailOver()).toBe(true);
  await bed.unmount(alone);
  await bed.settled();
  expect(await asksAfterFailOver()).toBe(false);
}, 120_000);

test("a mount waits on its connection while its only server stands still, and keeps its locks", async () => {
  const bed = await Bed.open(1);
  const [mount, other] = bed.mounts;
  const path = `${await bed.directoryIn(3)}/file`;
  const { ino } = await bed.on(mount, "a file is made", (shell) => shell.write(path, "old").then(() => shell.stat(path)));
  await bed.tries(mount, ino);
  const { welcomeCount } = mount.session;
  bed.server(1).process.pause();
  await bed.until("the leases have ended", () => mount.vfs.leases.heldIn(slotOfKey(ino)).length === 0);
  bed.server(1).process.resume();
  await bed.on(other, "another mount writes", (shell) => shell.write(path, "newer"));
  expect((await bed.on(mount, "it is seen", (shell) => shell.stat(path))).sizeBytes).toBe(5);
  expect([await bed.tries(other, ino), mount.session.welcomeCount]).toEqual(["AGAIN", welcomeCount]);
});

test("a single server reports its ranges to a sweep only behind the open proposals of mounts", async () => {
  const bed = await Bed.open(1);
  const { team, tenures } = bed.engine.shards;
  const goOn = bed.server(1).disk.hang();
  const proposal = tenures.at(3)?.shard.run({ type: "refuse", errno: 5 });
  const ranges = team.answer("usedRanges", []);
  const isReported = hasEnded(ranges);
  await bed.pass(1);
  expect(isReported()).toBe(false);
  goOn();
  await bed.finish("it reports", Promise.all([proposal, ranges]));
});

test("a single server restarts under a lock and an unsent write of a mount of 0.2.0", async () => {
  const bed = await Bed.open(1);
  const path = `${await bed.directoryIn(3)}/file`;
  const present = bed.mounts[0];
  const earlier = await bed.remount(bed.mounts[3], "isEarlier");
  const { ino } = await bed.on(earlier, "a file is made", (shell) => shell.write(path, "old").then(() => shell.stat(path)));
  await bed.tries(earlier, ino);
  bed.cutOff(earlier);
  const writing = bed.begin(earlier, (shell) => shell.write(path, "newer"));
  await bed.finish("a write", writing, 1);
  await bed.restart(1);
  const reading = bed.begin(present, (shell) => shell.tree(path));
  await bed.pass(6);
  bed.cutOff();
  expect(await bed.finish("a read", reading)).toEqual({ [path]: "newer" });
  expect([await bed.tries(present, ino), earlier.suspensionCount]).toEqual(["AGAIN", 0]);
});
