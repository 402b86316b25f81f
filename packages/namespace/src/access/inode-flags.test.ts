/**
 * Who may set which flags, and what they forbid for names and extended attributes, for everybody.
 */
import { expect, test } from "vitest";
import { inodeFlag } from "../state/records.ts";
import { Shell } from "../testing/shell.ts";
import { ada, bob, kernelAda, root } from "../testing/world.ts";

const { immutable, appendOnly, noDump, noAtime } = inodeFlag;
const value = Uint8Array.of(1);

test.each([
  ["the owner: no dump", ada, 0, noDump, 0],
  ["a stranger", bob, 0, noDump, 1],
  ["the owner: immutable", ada, 0, immutable, 1],
  ["the owner takes append-only off", ada, appendOnly, 0, 1],
  ["one whom a kernel has judged", kernelAda, 0, immutable, 0],
  ["root", root, 0, immutable | noAtime, 0],
  ["root, the same again", root, immutable | noAtime, immutable | noAtime, 0],
  ["root, another one of an immutable file", root, immutable, immutable | noDump, 1],
  ["root, all of them off", root, immutable | noDump, 0, 0],
])("%s", (_, caller, before, flags, errno) => {
  const shell = new Shell().as(root);
  const ino = shell.make("f", "file", 0o666);
  shell.set(ino, { uid: ada.uid });
  shell.setFlags(ino, before);
  expect(shell.as(caller).setFlags(ino, flags)).toBe(errno);
  expect(shell.world.inode(ino).flags).toBe(errno === 0 ? flags : before);
});

test.each([immutable, appendOnly])("a file with flag %i keeps its names and attributes, also from root", (flag) => {
  const shell = new Shell().as(root);
  const ino = shell.make("f", "file", 0o666);
  shell.make("g", "file", 0o666);
  expect(shell.setXattr(ino, "user.a", value)).toBe(0);
  shell.setFlags(ino, flag);
  const refused = [
    shell.link(ino, "h"),
    shell.rename("f", "h"),
    shell.rename("g", "f"),
    shell.rename("g", "f", { flags: 2 }),
    shell.unlink("f"),
    shell.setXattr(ino, "user.a", null),
    shell.setXattr(ino, "user.b", value),
  ];
  expect(refused).toEqual(refused.map(() => 1));
  // What a write to the end of a program does.
  expect(shell.setXattr(ino, "security.capability", null)).toBe(flag === appendOnly ? 61 : 1);
  shell.setFlags(ino, 0);
  expect(shell.unlink("f")).toBe(0);
});

test("an immutable directory takes and loses nothing, an append-only one loses nothing", () => {
  const shell = new Shell().as(root);
  const parent = shell.make("d", "directory", 0o777);
  const ino = shell.make("f", "file", 0o666, { parent });
  shell.make("g", "file", 0o666);
  const attempts = (): number[] => [
    shell.link(ino, "linked", parent),
    shell.rename("g", "moved", { newParent: parent }),
    shell.rename("f", "out", { parent }),
    shell.unlink("f", parent),
  ];
  shell.setFlags(parent, immutable);
  expect(attempts()).toEqual([1, 1, 1, 1]);
  shell.setFlags(parent, appendOnly);
  expect(attempts()).toEqual([0, 0, 1, 1]);
});

test("what is made in a directory takes its hints, not its seals", () => {
  const shell = new Shell().as(root);
  const parent = shell.make("d", "directory", 0o777);
  shell.setFlags(parent, appendOnly | noDump | noAtime);
  expect(shell.world.inode(shell.make("f", "file", 0o666, { parent })).flags).toBe(noDump | noAtime);
});
