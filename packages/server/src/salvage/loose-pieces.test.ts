/** Which names the journal of a shard tells when its state is lost. */
import { inodeNumber, rootInode } from "@cfs/core";
import type { Name } from "@cfs/core";
import { encodeCommands, rootFilesSlot } from "@cfs/namespace";
import type { Command } from "@cfs/namespace";
import { expect, test } from "vitest";
import { namesIn } from "./loose-pieces.ts";

test("a file of the root keeps its name, with or without a transaction", () => {
  const named = { ino: inodeNumber(9, rootFilesSlot), parent: rootInode, name: "disk.img" as Name };
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  const make: Command = { type: "makeNode", kind: "file", mode: 0o600, umask: 0, rdev: 0, target: null, ...named, ...change };
  const prepare = { type: "prepare", crossing: { commands: encodeCommands([make]) } } as Command;
  expect([namesIn(make), namesIn(prepare), namesIn({ ...make, name: "../up" as Name })]).toEqual([[named], [named], []]);
});
