/** A batch walks each directory once, and still answers as single calls do. */
import { expect, test, vi } from "vitest";
import type { FileError } from "./api.ts";
import { MemoryBed } from "./testing/memory-bed.ts";

const codeOf = (reason: unknown): string => (reason as FileError).code;

test("each path of a batch gives what a single call gives", async () => {
  await using bed = new MemoryBed();
  const { fs } = bed;
  for (const top of ["", "/d", "/d/d", "/shut"]) {
    await fs.mkdir(`${top}/d`, { recursive: true });
    await fs.writeFile(`${top}/f`, top);
    await fs.symlink("/d/d", `${top}/link`);
  }
  await fs.chmod("/shut", 0o700);
  await fs.symlink(".", "/here");
  const names = ["", ".", "..", "d", "f", "link", "shut", "gone"];
  const longer = (paths: string[]): string[] => paths.flatMap((path) => names.map((name) => `${path}/${name}`));
  const withLinks = [39, 40, 41].map((count) => `${"/here".repeat(count)}/f`);
  const paths = [...names, ...longer(names), ...longer(longer(names)), ...withLinks, `${"/.".repeat(2000)}/f`];
  const user = bed.as(7);
  for (const follow of [true, false]) {
    const singles = await Promise.all(paths.map((path) => (follow ? user.stat(path) : user.lstat(path)).then(({ ino }) => ino, codeOf)));
    const batch = await user.statFiles(paths, { follow });
    expect(batch.map((one) => (one.status === "fulfilled" ? one.value.ino : one.reason.code))).toEqual(singles);
    expect(singles).toEqual(expect.arrayContaining(["EACCES", "ELOOP", "ENOENT", "ENOTDIR"]));
  }
});

test("a batch looks each directory up once, and the next batch does so again", async () => {
  await using bed = new MemoryBed();
  const paths = Array.from({ length: 200 }, (_, index) => `/a/b/${index % 2}/${index}`);
  for (const path of ["/a/b/0", "/a/b/1"]) await bed.fs.mkdir(path, { recursive: true });
  for (const path of paths) await bed.fs.writeFile(path, path);
  const lookup = vi.spyOn(bed.vfs, "lookup");
  expect(await bed.fs.readFiles(paths)).toEqual(paths.map((path) => ({ status: "fulfilled", value: Buffer.from(path) })));
  expect(lookup).toHaveBeenCalledTimes(paths.length + 4);
  await bed.fs.rename("/a/b", "/a/c");
  expect(await bed.fs.readFiles(paths.slice(0, 1))).toMatchObject([{ reason: { code: "ENOENT" } }]);
});

test("a batch finds all files while a link moves on to a new version, and the old one is deleted", async () => {
  await using bed = new MemoryBed();
  const { fs } = bed;
  for (const version of ["v1", "v2"]) {
    await fs.mkdir(`/${version}`);
    await fs.writeFile(`/${version}/f`, version);
    await fs.symlink(version, `/to-${version}`);
  }
  let switching: Promise<void> | undefined;
  const allocate = async (sizeBytes: number): Promise<Buffer> => {
    await (switching ??= fs.rename("/to-v2", "/to-v1").then(() => fs.rm("/v1", { recursive: true })));
    return Buffer.alloc(sizeBytes);
  };
  const outcomes = await fs.readFiles(Array.from<string>({ length: 200 }).fill("/to-v1/f"), { allocate });
  expect(new Set(outcomes.map((one) => (one.status === "fulfilled" ? one.value.toString() : one.reason.code)))).toEqual(
    new Set(["v1", "v2"]),
  );
});

test("a batch can have more directories than it keeps", async () => {
  await using bed = new MemoryBed();
  await bed.fs.mkdir("/d");
  const missing = Array.from({ length: 4200 }, (_, index) => `/${index}/f`);
  await bed.fs.writeFile("/d/f", "x");
  expect((await bed.fs.statFiles([...missing, "/d/f"])).slice(-2)).toMatchObject([{ reason: { code: "ENOENT" } }, { value: { size: 1 } }]);
});
