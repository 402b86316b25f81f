/** An unlink with its reap leaves the same records as the two commands. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { expect, test } from "vitest";
import { regionBytes } from "../state/records.ts";
import { Shell } from "../testing/shell.ts";

const settings = { number: 1, roots: [{ root: rootInode, path: "/", keepMs: 5 }] };

function fill({ world, caller }: Shell, ino: InodeNumber, regionCount: number): void {
  const write = { type: "write", source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false, lengthBytes: 5000 } as const;
  for (let at = 0; at < regionCount; at++) world.must({ ...write, ino, offsetBytes: at * regionBytes, caller, time: world.time() }, at + 1);
}

const setUps: Record<string, (shell: Shell, ino: InodeNumber) => unknown> = {
  "inline data": (shell, ino) => shell.write(ino, 0, "text"),
  extents: (shell, ino) => fill(shell, ino, 2),
  "many regions": (shell, ino) => fill(shell, ino, 20),
  "a second name": (shell, ino) => shell.link(ino, "second"),
  "a name before": (shell, ino) => [shell.link(ino, "second"), shell.unlink("second")],
};
const surroundings: Record<string, (shell: Shell) => void> = {
  nothing: () => undefined,
  "a snapshot": ({ world }) => world.must({ type: "changeSnapshots", change: { kind: "keep", cut: 1 } }),
  "the trash": ({ world }) => world.must({ type: "changeTrash", change: { kind: "settings", settings } }),
};
const cases = Object.keys(setUps).flatMap((file) => Object.keys(surroundings).map((around) => [file, around] as const));

test.each(cases)("a file with %s, beside %s", async (file, around) => {
  const recordsAfter = async (isJoined: boolean) => {
    const shell = new Shell();
    const [{ world, caller }, ino] = [shell, shell.make("f", "file", 0o644)];
    setUps[file]!(shell, ino);
    surroundings[around]!(shell);
    const unlink = { type: "unlink", parent: rootInode, name: "f" as Name, directory: false, caller, time: world.time() } as const;
    world.must(isJoined ? { ...unlink, reaps: ino } : unlink);
    if (!isJoined) world.must({ type: "reap", ino });
    await world.check();
    return world.kv.scan({ begin: "\x00", end: "\xff", limit: 10_000 });
  };
  expect(await recordsAfter(true)).toEqual(await recordsAfter(false));
});

test("an unlink reaps no other file than the one that it names", () => {
  const shell = new Shell();
  const [{ world, caller }, ino, open] = [shell, shell.make("f", "file", 0o644), shell.make(null, "file", 0o644)];
  world.must({ type: "unlink", parent: rootInode, name: "f" as Name, directory: false, reaps: open, caller, time: world.time() });
  expect([ino, open].map((one) => world.inode(one).nlink)).toEqual([0, 0]);
});
