import { markedTime, markOf } from "@cfs/vfs";
import type { ChangeTerms } from "@cfs/vfs";
import { expect, test } from "vitest";
import { Mounted, root } from "./fixture.ts";

test("a write from a kernel's cache ends a marked ctime, and so refuses the next change under it", async () => {
  const mounted = new Mounted({ settings: { kernelOwnsTimes: true } });
  const [ino, tree, time] = [await mounted.make("f"), mounted.vfs.liveTree, markedTime(1e12, "done")];
  const terms: ChangeTerms = { time, holds: (state) => markOf(state.inode(ino)?.ctimeNsec ?? 0) === "done" };
  const write = (): Promise<void> => tree.under(terms, () => tree.write(ino, 0, Buffer.from("copy"), root));
  await mounted.change(ino, { ctime: time });
  await write();
  const handle = await mounted.open(ino);
  await mounted.vfs.write(handle, 0, Buffer.from("mine"), { killSetId: false, fromPageCache: true });
  await expect(write()).rejects.toThrow("AGAIN");
  expect((await mounted.read(handle, 0, 4)).toString()).toBe("mine");
  expect((await mounted.attributes(ino)).mtime).toEqual(time);
});
