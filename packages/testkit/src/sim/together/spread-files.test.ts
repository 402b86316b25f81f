/** Which new files of one directory use the shards of other servers. */
import type { InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { WaitBed } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const serverCount = 6;

async function open(mountCount: number, shardCount = 24) {
  const bed = await WaitBed.open({ mountCount, serverCount, shardCount });
  const shellOf = (rank: number): PathShell => new PathShell(bed.kernel(rank).mounted.vfs);
  const shardAt = async (rank: number, path: string): Promise<number> => shardOf((await shellOf(rank).stat(path)).ino, shardCount);
  await bed.run(() => bed.kernel(0).mkdir("job"));
  /** Returns the shards of the files. Only their ends are written, which spares the simulator. */
  const write = async (prefix: string, countEach: number, sizeBytes: number): Promise<number[]> => {
    const shards: number[] = [];
    const work = async (rank: number): Promise<void> => {
      for (let at = 0; at < countEach; at++)
        await bed.kernel(rank).withFile(`job/${prefix}${rank}-${at}`, "w", async (file) => {
          await file.write(sizeBytes - 3, Buffer.from("end"));
          await file.sync();
          shards.push(shardOf(Number(file.inode.nodeid) as InodeNumber, shardCount));
        });
    };
    await bed.run(() => Promise.all(bed.kernels.map((_, rank) => work(rank))));
    return shards;
  };
  return { bed, shellOf, shardAt, write, home: await bed.run(() => shardAt(0, "job")) };
}

test.each([
  [4, 40, 24],
  [8, 125, 256],
  [16, 25, 24],
])("%i mounts write %i large files each, in %i shards of all six servers", async (mountCount, countEach, shardCount) => {
  const { bed, shellOf, shardAt, write } = await open(mountCount, shardCount);
  const shards = await write("", countEach, 4 << 20);
  const { owners } = bed.cluster.servers.engine!.shards.team;
  const counts = [...Map.groupBy(shards, (shard) => owners[shard]).values()].map(({ length }) => length);
  expect(counts).toHaveLength(serverCount);
  expect(Math.min(...counts) / shards.length).toBeGreaterThan(0.04);
  expect(Math.max(...counts) / shards.length).toBeLessThan(0.45);
  await bed.run(async () => {
    // As `cp` does it, on another mount.
    const [shell, path] = [shellOf(1), `job/0-${countEach - 1}`];
    const source = await shell.vfs.open((await shell.stat(path)).ino, 0, superuser);
    await shell.vfs.copyRange(source.handle, 0, await shell.open("job/copy"), 0, 4 << 20, superuser);
    expect(await shardAt(1, "job/copy")).toBe(await shardAt(1, path));
    expect((await bed.kernel(2).readFile("job/copy")).subarray(-3).toString()).toBe("end");
    await bed.cluster.servers.check();
  });
});

test("small files stay with their directory, also soon after large ones", async () => {
  const { write, home } = await open(4);
  expect(new Set(await write("a", 40, 100_000))).toEqual(new Set([home]));
  await write("b", 3, 16 << 20);
  expect((await write("c", 40, 100_000)).filter((shard) => shard !== home).length).toBeLessThanOrEqual(4 * 3);
});

test("a mount that is alone spreads nothing, also in a large directory", async () => {
  const { write, home } = await open(1);
  expect(new Set(await write("a", 300, 32 << 20))).toEqual(new Set([home]));
});

test("mounts that take slow turns spread their files, and a copy in the next directory shares the data", async () => {
  const { bed, shellOf, shardAt } = await open(2);
  const [{ sim }, shell] = [bed.cluster, shellOf(0)];
  const make = async (rank: number, path: string): Promise<number> => {
    await bed.kernel(rank).withFile(path, "w", (file) => file.write(32 << 20, Buffer.from("end")));
    return shardAt(rank, path);
  };
  const home = await bed.run(async () => {
    for (const path of ["job/run", "job/run/best"]) await shell.mkdir(path);
    for (let at = 0; at < 256; at++) await make(0, `job/run/${at}`);
    return shardAt(0, "job/run");
  });
  const shards: number[] = [];
  for (let turn = 0; turn < 8; turn++) {
    await sim.run(sim.nowUs + 15e6);
    shards.push(await bed.run(() => make(turn % 2, `job/run/slow${turn}`)));
  }
  expect(shards.filter((shard) => shard !== home).length).toBeGreaterThanOrEqual(4);
  await bed.run(async () => {
    expect(await shardAt(0, "job/run/best")).toBe(home);
    const { ino } = await shell.stat(`job/run/slow${shards.findLastIndex((shard) => shard !== home)}`);
    const { handle } = await shell.vfs.open(ino, 0, superuser);
    expect(await shell.vfs.copyRange(handle, 32 << 20, await shell.open("job/run/best/copy"), 0, 3, superuser)).toBe(3);
  });
});
