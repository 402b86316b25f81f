/** A version is given up only with a proof that no snapshot shows it. */
import type { InodeNumber, Name } from "@cfs/core";
import { listVersions, ownerOfKey } from "@cfs/namespace";
import type { Snapshot } from "@cfs/namespace";
import { expect, test } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { Trimmer } from "./trimmer.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;

test("content stays if the home of its file is lost or younger than the cut, or the cut has no name yet", async () => {
  await using bed = await EngineBed.start();
  const { views, snapshots, shards } = bed.engine;
  const { state } = shards.first;
  const [root, other] = [await bed.makeDirectory("shown"), await bed.makeDirectory("other")];
  const [outside, homeless, moved] = [await bed.create(0, other), await bed.create(0, other), await bed.create(0, other)];
  const files = [outside, homeless, moved];
  for (const ino of [homeless, moved]) {
    const home = state.inode(ino)?.home ?? expect.unreachable();
    await bed.run({ type: "link", ino, parent: root, name: String(ino) as Name, ...change });
    await bed.run({ type: "unlink", ...home, directory: false, ...change });
  }
  const { snapshot } = await snapshots.create({ name: "s" as Name, isScheduled: false }, async () => ({ root, path: "/shown" }));
  await bed.write(...files.map((ino) => ({ ino, offsetBytes: 0, lengthBytes: 9_000 })));
  const name = String(moved) as Name;
  await bed.run({ type: "rename", parent: root, name, newParent: other, newName: name, flags: 0, whiteout: 0, ...change });
  const shown = async (named: readonly Snapshot[]): Promise<InodeNumber[]> => {
    const trimmer = new Trimmer(views, named);
    const found: InodeNumber[] = [];
    for (const id of await listVersions(state, { begin: 1, end: Infinity }, null, 99))
      if (id.key.startsWith("E") && (await trimmer.readersOf(state, id)).length > 0) found.push(ownerOfKey(id.key));
    return found;
  };
  expect([await shown([snapshot]), await shown([])]).toEqual([[homeless, moved], files]);
});
