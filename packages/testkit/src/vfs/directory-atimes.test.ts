/** What a walk over a tree sends, and who sees its access times. */
import { rootInode } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import { describe, expect, test, vi } from "vitest";
import { Mounted, newDirectory, root, whileTimePasses } from "./fixture.ts";

describe("the access times of a walk", () => {
  async function walked() {
    const at = new Mounted();
    const directories: InodeNumber[] = [];
    for (let index = 0; index < 5; index++) directories.push(await at.make(`d${index}`, newDirectory));
    await at.vfs.syncAll();
    at.clock.advance(1_000);
    const submit = vi.spyOn(at.remote, "submit");
    for (const ino of directories) await at.list(ino);
    const sentCount = (): number => submit.mock.calls.filter(([, { type }]) => type === "setAttributes").length;
    const first = directories[0] as InodeNumber;
    const { atime, mtime } = await at.attributes(first);
    expect(atime).not.toEqual(mtime);
    return { at, first, atime, sentCount };
  }

  test("are shown at once, and sent a moment later", async () => {
    const { at, sentCount } = await walked();
    expect(sentCount()).toBe(0);
    at.clock.advance(2_000);
    expect(sentCount()).toBe(5);
  });

  test("are not sent for directories that are gone", async () => {
    const { at, sentCount } = await walked();
    for (const name of ["d0", "d1", "d2"]) await at.vfs.removeDirectory(rootInode, name as Name, root);
    await at.vfs.syncAll();
    expect(sentCount()).toBe(2);
  });

  test("are seen by another mount, and after the end of this one", async () => {
    const { at, first, atime } = await walked();
    const other = new Mounted({ server: at.server });
    await whileTimePasses(
      [other],
      other.attributes(first).then((seen) => expect(seen.atime).toEqual(atime)),
    );
    const ended = await walked();
    expect((await (await ended.at.again()).attributes(ended.first)).atime).toEqual(ended.atime);
  });

  test("do not replace a time that a program sets", async () => {
    const { at, first } = await walked();
    await at.change(first, { atime: { sec: 7, nsec: 0 } });
    at.clock.advance(2_000);
    expect((await (await at.again()).attributes(first)).atime).toEqual({ sec: 7, nsec: 0 });
  });
});
