/** Locks, files without a name and fsync, while single shards move or go dark. */
import { CfsError, gatewayFolders } from "@cfs/core";
import type { FileLock, InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { encodeReservation, reservationPrefix } from "@cfs/session";
import { describe, expect, test } from "vitest";
import { Simulation } from "../engine/simulation.ts";
import type { Mounted } from "../mount/mount-node.ts";
import { standardMountRules } from "../mount/mount-rules.ts";
import { superuser } from "../mount/mount-user.ts";
import { DarkSite, hasEnded } from "./dark-site.ts";

const seeds = process.env["CFS_LONG"] === "1" ? [1, 2, 3, 4, 5, 6] : [1];
const plain = { killSetId: false, fromPageCache: false, appends: false };

function lockOn(ino: InodeNumber): FileLock {
  return { ino, kind: "range", type: "write", begin: 0n, end: 0n, owner: "0".repeat(16), pid: 1 };
}

function outcomeOf(work: Promise<unknown>): Promise<string> {
  return work.then(() => "granted").catch((reason: unknown) => CfsError.from(reason).code);
}

class Bed extends DarkSite {
  static async open(seed: number, serverCount = 5): Promise<Bed> {
    const bed = new Bed(new Simulation({ seed }), standardMountRules, serverCount);
    await bed.start();
    return bed;
  }

  /** A file on the node with this rank. The coordinator has rank 0. */
  async fileOn(rank: number): Promise<{ path: string; ino: InodeNumber }> {
    const { owners, present } = this.engine.shards.team;
    const path = `${await this.directoryIn(owners.indexOf(present[rank]))}/file`;
    const { ino } = await this.on(this.mounts[0], "a file is made", (shell) => shell.write(path, "text").then(() => shell.stat(path)));
    return { path, ino };
  }

  tries({ session }: Mounted, ino: InodeNumber, seconds?: number): Promise<string> {
    return this.finish("a lock is tried", outcomeOf(session.lock(lockOn(ino), false)), seconds);
  }

  async restartNodeOf(ino: number): Promise<void> {
    const { team } = this.engine.shards;
    const server = this.server(team.ownerOf(shardOf(ino as InodeNumber, 8)));
    server.crash("kill");
    await this.until("the shard has moved", () => (this.servers.engine?.shards.team.epoch ?? 0) > team.epoch);
    server.start();
  }

  exists(ino: InodeNumber): boolean {
    return this.servers.shards.find(({ id }) => id === shardOf(ino, 8) + 1)?.state.inode(ino) !== null;
  }
}

describe.each(seeds)("seed %i", { timeout: 120_000 }, (seed) => {
  test("a deadlock over two nodes has one victim, also when a shard moves", async () => {
    const bed = await Bed.open(seed);
    const inos = [(await bed.fileOn(1)).ino, (await bed.fileOn(2)).ino];
    const [one, other] = bed.mounts;
    for (const at of [0, 1]) await bed.tries(bed.mounts[at], inos[at]);
    const first = outcomeOf(one.session.lock(lockOn(inos[1]), true));
    await bed.pass(1);
    for (const moved of [null, inos[0]]) {
      const second = outcomeOf(other.session.lock(lockOn(inos[0]), true));
      if (moved !== null) await bed.restartNodeOf(moved);
      expect(await bed.finish("a wait fails", second, 5)).toBe("DEADLOCK");
    }
    await bed.settled();
    await bed.finish("the victim gives up", other.session.unlock(lockOn(inos[1])));
    expect(await bed.finish("the other one goes on", first)).toBe("granted");
  });

  test.each(["evicted", "replayed"])("the locks of a dead gateway that is %s wait for its successor on any node", async (fate) => {
    const bed = await Bed.open(seed);
    const [mount, { node }, successor] = bed.mounts;
    const start = async (): Promise<Mounted> => {
      node.start();
      await bed.until("it is mounted", () => node.mounted !== null);
      return node.mounted as Mounted;
    };
    node.keepsChanges = true;
    node.crash();
    const gateway = await start();
    const made = await bed.directoryIn(0);
    const folder = (await bed.on(mount, "the folder is found", (shell) => shell.stat(made))).ino;
    await bed.on(mount, "it gets its name", (shell) => shell.rename(made, gatewayFolders.nfsGateways));
    const [{ ino }, free] = [await bed.fileOn(1), await bed.fileOn(1)];
    const reserve = (by: Mounted, isChangingHands: boolean) =>
      bed.on(by, "a file is reserved", async ({ vfs }) => {
        const value = encodeReservation({ session: by.session.clientId, isChangingHands, untilSec: 2 ** 40, files: [ino] });
        await vfs.setXattr(folder, `${reservationPrefix}office/1`, value, 0, false, superuser);
        await by.session.testLock(lockOn(folder));
      });
    await reserve(gateway, false);
    expect(await bed.tries(gateway, ino)).toBe("granted");
    const { process } = bed.server(bed.engine.shards.team.self);
    process.pause();
    expect(await bed.tries(mount, free.ino, 0.2)).toBe("granted");
    process.resume();
    const waiting = mount.session.lock(lockOn(ino), true);
    const isGranted = hasEnded(waiting);
    await bed.pass(1);
    // With a change on its way, a replay makes a claim, which names no locks.
    gateway.onSubmit = () => node.process.after(0, () => node.crash());
    node.process.after(0, () => void gateway.vfs.setXattr(ino, "user.last", new Uint8Array(1), 0, false, superuser));
    await bed.until("the gateway dies", () => node.mounted === null);
    if (fate === "replayed") await start();
    else await bed.finish("its session ends", bed.engine.sessions.evict(gateway.session.clientId, "it is gone"));
    for (const moved of [ino, 0]) {
      await bed.restartNodeOf(moved);
      await bed.settled();
    }
    await reserve(successor, true);
    expect([await bed.tries(successor, ino), isGranted()]).toEqual(["granted", false]);
    await bed.finish("it unlocks", successor.session.unlock(lockOn(ino)));
    await reserve(successor, false);
    await bed.finish("the mount gets its lock", waiting, 1);
  });

  test("a file goes although its close is lost, and open files stay", async () => {
    const bed = await Bed.open(seed);
    const [remover, user] = bed.mounts;
    const files = [await bed.fileOn(1), await bed.fileOn(1), await bed.fileOn(1)];
    const handles: number[] = [];
    for (const [at, { path }] of files.entries()) {
      handles.push(await bed.on(at < 2 ? user : remover, "a file is opened", (shell) => shell.open(path)));
      await bed.on(remover, "it is removed", (shell) => shell.remove(path));
    }
    await user.vfs.release(handles[0]);
    await bed.restartNodeOf(files[0].ino);
    await bed.settled();
    await bed.until("the closed file is gone", () => !bed.exists(files[0].ino), 10);
    expect(files.map(({ ino }) => bed.exists(ino))).toEqual([false, true, true]);
  });

  test("fsync passes the changes of a dark shard, unless the file or its path needs them", async () => {
    const bed = await Bed.open(seed, 10);
    const [{ vfs }, reader] = bed.mounts;
    const run: <T>(work: Parameters<typeof bed.begin<T>>[1]) => Promise<T> = (work) =>
      bed.finish("a call returns", bed.begin(bed.mounts[0], work));
    const shard = bed.engine.shards.team.owners.findIndex((_, at) => !bed.votersOf(at).some((node) => bed.votersOf(0).includes(node)));
    const [victims, dark, inner, below, live] = [
      bed.votersOf(shard),
      await bed.directoryIn(shard),
      await bed.directoryIn(shard),
      await bed.directoryIn(0),
      await bed.directoryIn(0),
    ];
    const [log, deep, unnamed, { ino }] = await bed.on(bed.mounts[0], "files are made", async (shell) => {
      await shell.rename(inner, `${dark}/old`);
      await shell.rename(below, `${dark}/old/below`);
      const made = [
        await shell.open(`${dark}/log`),
        await shell.open(`${dark}/old/below/file`),
        await shell.open(`${dark}/gone`),
        await shell.stat(`${dark}/gone`),
      ] as const;
      await shell.remove(`${dark}/gone`);
      return made;
    });
    const before = vfs.swaps.fromNow;
    for (const node of victims) bed.server(node).crash("power");
    await run(async (shell) => {
      await vfs.write(log, 0, Buffer.from("parked"), plain);
      await shell.rename(`${dark}/old`, `${dark}/new`);
      await vfs.release(unnamed);
    });
    await bed.until("the shard is dark", () => bed.mounts[0].session.dark.has(shard));
    const waits = [vfs.sync(log, false), vfs.sync(deep, false), vfs.syncAll(), vfs.whenDurable(before)].map(async (wait) => wait);
    const ends = waits.map(hasEnded);
    await run(async (shell) => {
      const handle = await shell.open(`${live}/file`);
      for (let count = 0; count < 20; count++) await vfs.write(handle, 0, Buffer.from("passed"), plain);
      await vfs.sync(handle, false);
      await vfs.whenDurable(vfs.swaps.fromNow);
    });
    expect([vfs.holdings.undurableBytes, bed.mounts[0].session.undurableCount]).toEqual([0, 2]);
    // A suspension makes the parked commands late.
    if (seed % 2 === 0)
      await bed.finish("it is suspended", bed.engine.sessions.departures.suspend(bed.mounts[0].session.clientId, "silent"));
    expect(ends.map((isOver) => isOver())).toEqual([false, false, false, false]);
    for (const node of victims) bed.server(node).start();
    await bed.finish("all is durable", Promise.all(waits));
    const tree = await bed.on(reader, "all is read", (shell) => shell.tree());
    expect(tree).toEqual({ [`${dark}/log`]: "parked", [`${dark}/new/below/file`]: "", [`${live}/file`]: "passed" });
    await bed.until("the file whose reap was given up is gone", () => !bed.exists(ino), 20);
  });
});
