/** Which new files of one directory use the shards of other servers. */
import type { InodeNumber } from "@cfs/core";
import { shardOf } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { superuser } from "../mount/mount-user.ts";
import { PathShell } from "../mount/path-shell.ts";
import { WaitBed } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const [serverCount, shardCount] = [6, 24];

async function open(mountCount: number) {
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
  [4, 40],
  [8, 125],
  [16, 25],
])("%i mounts write %i large files each, and each server that leads shards gets some", async (mountCount, countEach) => {
  const { bed, shellOf, shardAt, write } = await open(mountCount);
  const shards = await write("", countEach, 4 << 20);
  const { owners } = bed.cluster.servers.engine!.shards.team;
  const counts = [...Map.groupBy(shards, (shard) => owners[shard]).values()].map(({ length }) => length);
  expect(counts).toHaveLength(new Set(owners).size);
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

test("a mount that is alone spreads only in a large directory", async () => {
  const { write, home } = await open(1);
  expect(new Set(await write("a", 256, 32 << 20))).toEqual(new Set([home]));
  expect(new Set(await write("b", 20, 32 << 20)).size).toBe(16);
});
