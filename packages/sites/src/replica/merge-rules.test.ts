/** Whichever site merges first, each version that the other one has not seen stays somewhere. */
import { CfsError } from "@cfs/core";
import { script, SiteBed } from "@cfs/testkit/sim";
import { expect, test, vi } from "vitest";
import { Edit, superuser } from "./edit.ts";

const sides = ["a", "b"] as const;
const lines = (...groups: string[]): string[] => groups.flatMap((group) => group.split(", "));

test.each(sides)("a file that takes a name keeps what was written there meanwhile: %s", async (side) => {
  const bed = await SiteBed.with(...["1", "2", "3", "4", "5", "6", "7", "s1", "s2", "s3", "s4"].map((name) => `write ${name} old${name}`));
  await bed.apart(
    bed[side],
    lines("write 1 A, write t B, rename t 2, write 3 C, rename s2 4, write m D, link s4 n", "write 5 I, remove 6, write 6 J, rename s3 o"),
    lines("write t E, rename t 1, write 2 F, rename s1 3, write 4 G, link 7 m, write n H", "remove 5, remove 6, write o K"),
  );
  const all = [...Object.values(await bed.files()), ...(await bed.listed(bed.a))].join(" ").split(" ");
  expect(all).toEqual(expect.arrayContaining([..."ABCDEFGHIJK".split(""), "olds1", "olds2", "olds3", "olds4", "old7"]));
  expect(await bed.files()).toMatchObject({ "p/1": "E", "p/2": "F", "p/4": "G", "p/n": "H", "p/5": "I", "p/6": "J", "p/o": "K" });
});

test.each(sides)("a directory that meets a file or another directory loses nothing: %s", async (side) => {
  const bed = await SiteBed.with(
    ...lines("mkdir d, mkdir e, write e/f A, mkdir g, write g/f B, mkdir h, write h/f old, write i I, mkdir j"),
  );
  await bed.apart(
    bed[side],
    lines("mkdir x, write x/f C, write y D, remove d, write d E, rename e z, rename g w", "remove h/f, remove h, remove j"),
    lines("write x F, mkdir y, write d/f G, mkdir z, write z/f H, write w J", "write h/f K, rename i j/i"),
  );
  const files = await bed.files();
  expect(files).toMatchObject({ "p/x/f": "C", "p/y/": "", "p/w/f": "B", "p/h/f": "K", "p/j/i": "I" });
  const all = [...Object.values(files), ...(await bed.listed(bed.a))].join(" ").split(" ");
  expect(all).toEqual(expect.arrayContaining("ABCDEFGHIJK".split("")));
});

test.each(sides)("narrower rights stay beside the changes of the other site: %s", async (side) => {
  const bed = await SiteBed.with(...lines("write f old, write g old, write h old, mkdir d, mkdir e"));
  await bed.apart(
    bed[side],
    lines("chmod f 600, write g new, chmod d 700, chmod e 700, write h same, chmod h 600"),
    lines("write f new, chmod g 600, write d/f new, rename e moved, write h same"),
  );
  expect(await bed.files()).toMatchObject({ "p/f": "new (600)", "p/g": "new (600)", "p/h": "same (600)" });
  for (const path of ["p/d", "p/moved"]) expect(await bed.on(bed.a, (shell) => shell.stat(path))).toMatchObject({ mode: 0o700 });
  expect(await bed.listed(bed.a)).toEqual([]);
});

test.each(sides)("writes to different ranges give two whole versions, and no mix: %s", async (side) => {
  const bed = await SiteBed.with("write f", "link f g");
  const [early, late] = side === "a" ? [bed.a, bed.b] : [bed.b, bed.a];
  await bed.change(bed.a, bed.fill("f", 0, 20_000));
  bed.isCut = true;
  await bed.on(early, async (shell) => early.mounted.vfs.liveTree.punch((await shell.stat("p/f")).ino, 0, 8_192, superuser));
  await bed.on(early, bed.fill("f", 30_000, 100));
  await bed.pass(0.5);
  await bed.on(late, bed.fill("f", 50_000, 100));
  const [loser, winner] = [await bed.files(early), await bed.files(late)];
  await bed.change(late, script());
  expect(await bed.files()).toEqual(winner);
  await bed.decide(early, "mine");
  expect(await bed.files(early)).toEqual(loser);
});

test("nothing that a one-way copy does changes its source, and the copy keeps what it wrote", async () => {
  const bed = await SiteBed.booted();
  bed.connect(true);
  await bed.change(bed.a, script(...lines("write f 1, write g 2, write h 3, write i 4, write j 5, mkdir d")));
  await bed.apart(
    bed.a,
    lines("write f 6, remove g, write t 7, rename t h, write n 8"),
    lines("write f A, write g B, write h C, write n D, chmod i 666, rename j k, remove d"),
  );
  expect(await bed.files(bed.a)).toEqual({ "p/f": "6", "p/h": "7", "p/n": "8", "p/i": "4", "p/j": "5", "p/d/": "" });
  expect(await bed.listed(bed.b)).toEqual(["one-way /f theirs A", "one-way /g theirs B", "one-way /h theirs C", "one-way /n theirs D"]);
  await expect(bed.decide(bed.b, "mine")).rejects.toThrow("keeps no change of its own");
});

test.each(sides)("a removed directory stays for a new link or directory in it: %s", async (side) => {
  const bed = await SiteBed.with("mkdir d", "write f 1");
  await bed.apart(bed[side], ["remove d"], ["link f d/f", "mkdir d/new"]);
  expect(await bed.files()).toEqual({ "p/f": "1", "p/d/f": "1", "p/d/new/": "" });
});

test("a decision replaces no other file, and its conflict stays until it is durable", async () => {
  const bed = await SiteBed.with("write f 1");
  const { a } = bed;
  await bed.apart(a, ["rename f early"], ["rename f late"]);
  bed.isCut = true;
  await bed.on(a, script("write early other"));
  await expect(bed.decide(a, "mine")).rejects.toThrow("its other name is taken");
  await bed.on(a, script("remove early"));
  const { liveTree } = a.mounted.vfs;
  using watch = vi.spyOn(Object.getPrototypeOf(liveTree) as typeof liveTree, "watchDurability");
  watch.mockReturnValue(() => Promise.reject(new CfsError("IO", "a change was lost")));
  await expect(bed.decide(a, "mine")).rejects.toThrow("a change was lost");
  expect(await bed.conflicts(a)).toHaveLength(1);
});

test("half a version is undone, also where the old one has a hole", async () => {
  const bed = await SiteBed.with("write f head");
  await bed.change(bed.a, bed.fill("f", 50_000, 100));
  const shown = async () => (await bed.read(bed.b)).find(({ path }) => path === "/f")?.line ?? expect.unreachable();
  const [files, line, { finish }] = [await bed.files(), await shown(), Edit.prototype];
  using failing = vi.spyOn(Edit.prototype, "finish").mockImplementation(function (this: Edit, node, time) {
    return node.sizeBytes === 50_100 ? Promise.reject(new CfsError("QUOTA", "it is used up")) : finish.call(this, node, time);
  });
  await bed.on(bed.a, bed.fill("f", 20_000, 100));
  await bed.until(() => bed.a.replica?.status().peerProblem?.code === "QUOTA", "the refusal");
  bed.isCut = true;
  await bed.pass(2);
  expect([await bed.files(), await shown()]).toEqual([files, line]);
  failing.mockRestore();
  await bed.change(bed.a, script());
  expect(await bed.files()).not.toEqual(files);
  expect(await bed.listed(bed.a)).toEqual([]);
});

test.each(sides)("a write stays if one site replaces a link of its file, and the other removes the second: %s", async (side) => {
  const bed = await SiteBed.with("write f old", "link f g", "write h old", "link h i");
  await bed.apart(bed[side], lines("write f A, write t B, rename t g, write i C, write t D, rename t h"), lines("remove f, remove i"));
  const all = [...Object.values(await bed.files()), ...(await bed.listed(bed.a))].join(" ").split(" ");
  expect(all).toEqual(expect.arrayContaining(["A", "B", "C", "D"]));
});

test("a one-way copy keeps what it wrote, whenever its source replaces the file", async () => {
  const bed = await SiteBed.booted();
  const names = Array.from({ length: 30 }, (_, index) => `f${index}`);
  bed.connect(true);
  await bed.change(bed.a, script(...names.map((name) => `write ${name} old`)));
  await bed.on(bed.b, script(...names.map((name) => `write ${name} own`)));
  for (const name of names) {
    await bed.on(bed.a, script("write t new", `rename t ${name}`));
    await bed.pass(0.1);
  }
  await bed.change(bed.a, script());
  expect(await bed.listed(bed.b)).toEqual(names.map((name) => `one-way /${name} theirs own`).sort());
});

test("a decision for the loser replaces no directory", async () => {
  const bed = await SiteBed.with();
  await bed.apart(bed.a, ["write x A"], ["mkdir x", "write x/f B"]);
  await expect(bed.decide(bed.a, "mine")).rejects.toThrow("a directory has its name");
  expect([await bed.files(bed.a), await bed.listed(bed.a)]).toEqual([{ "p/x/f": "B" }, ["name /x theirs A"]]);
});
