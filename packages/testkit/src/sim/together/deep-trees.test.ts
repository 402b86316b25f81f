/** Where the directories of a deep tree go, and that a copy of it still shares its data. */
import { shardOf } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { PathShell } from "../mount/path-shell.ts";
import { WaitBed } from "./wait-bed.ts";

vi.setConfig({ testTimeout: 300_000 });

const shardCount = 12;
const text = "a line of text.\n".repeat(625);
const readOnly = 0;
const superuser = { uid: 0, gid: 0, groups: null };

async function open(serverCount = 6) {
  const bed = await WaitBed.open({ mountCount: 1, serverCount, shardCount, hasSendWindow: true });
  const shell = new PathShell(bed.kernel(0).mounted.vfs);
  await bed.run(async () => {
    for (const path of ["a", "a/b", "a/b/job"]) await shell.mkdir(path);
  });
  const shardAt = async (path: string): Promise<number> => shardOf((await shell.stat(path)).ino, shardCount);
  /** Makes the directory with so many empty files, and returns its shard. */
  const fill = (path: string, count: number): Promise<number> =>
    bed.run(async () => {
      await shell.mkdir(path);
      for (let at = 0; at < count; at++) await shell.write(`${path}/${at}`, "");
      return shardAt(path);
    });
  return { bed, shell, shardAt, fill, home: await bed.run(() => shardAt("a/b")) };
}

test("a small tree stays together, and after 2,048 inodes large directories go to other shards", async () => {
  const { fill, home } = await open();
  const shards: number[] = [];
  for (let at = 0; at < 8; at++) shards.push(await fill(`a/b/job/${at}`, 700));
  expect(shards.map((shard) => shard === home)).toEqual([true, true, true, false, true, false, true, false]);
  expect(new Set(shards).size).toBe(4);
});

test("a MiB counts as an inode", async () => {
  const { bed, shell, fill, home } = await open();
  await fill("a/b/job/many", 2_030);
  const before = await fill("a/b/job/before", 0);
  await bed.run(() => shell.write("a/b/job/large", text.repeat(2_000)));
  expect([before === home, (await fill("a/b/job/after", 0)) === home]).toEqual([true, false]);
});

test("a copy of a spread tree shares all data, and only its first files leave their directory", async () => {
  const { bed, shell, shardAt, fill, home } = await open();
  await fill("a/b/job/large", 2_048);
  const folders = ["first", "one", "one/deep", "two"];
  await bed.run(async () => {
    for (const folder of folders) {
      if (folder === "one") for (let at = 0; at < 2_048; at++) await shell.write(`a/b/job/large/more${at}`, "");
      await shell.mkdir(`a/b/job/${folder}`);
      for (const name of ["x", "y"]) await shell.write(`a/b/job/${folder}/${name}`, text);
    }
  });
  const apart: string[] = [];
  await bed.run(async () => {
    expect(await shardAt("a/b/job/one")).not.toBe(home);
    await shell.mkdir("a/b/copy");
    for (const folder of folders) {
      await shell.mkdir(`a/b/copy/${folder}`);
      for (const path of [`${folder}/x`, `${folder}/y`]) {
        const handles = [await shell.open(`a/b/job/${path}`, readOnly), await shell.open(`a/b/copy/${path}`)];
        // It fails between two shards.
        expect(await shell.vfs.copyRange(handles[0], 0, handles[1], 0, 1 << 20, superuser)).toBe(10_000);
        for (const handle of handles) await shell.vfs.release(handle);
        if ((await shardAt(`a/b/copy/${path}`)) !== (await shardAt(`a/b/copy/${folder}`))) apart.push(path);
      }
    }
  });
  expect(apart).toEqual(["first/x", "first/y"]);
});

test("a program that reads a file and writes one of the same name follows its source only once", async () => {
  const { bed, shell, shardAt, fill, home } = await open();
  await fill("a/b/job/large", 2_048);
  const shards = await bed.run(async () => {
    await shell.mkdir("a/b/in");
    const found: number[] = [];
    for (const name of ["x", "y", "z"]) {
      await shell.write(`a/b/in/${name}`, text);
      const source = await shell.open(`a/b/in/${name}`, readOnly);
      await shell.write(`a/b/job/${name}`, "converted");
      await shell.vfs.release(source);
      found.push(await shardAt(`a/b/job/${name}`));
    }
    return found;
  });
  expect(shards).toEqual([await bed.run(() => shardAt("a/b/in")), home, home]);
  expect(shards[0]).not.toBe(home);
});
