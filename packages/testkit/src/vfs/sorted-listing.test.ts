/** Pages in the order of paths, as a gateway asks for them. */
import { rootInode } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { SortedPage } from "@cfs/vfs";
import { expect, test } from "vitest";
import { ada, Mounted, newDirectory, root, withTwo } from "./fixture.ts";

const xattrName = "trusted.tag";
const pageOf = (at: Mounted, from = "", limit = 100, ino: InodeNumber = rootInode): Promise<SortedPage> =>
  at.vfs.sorted.page(ino, { from, limit, xattrName }, root);
const shown = ({ entries }: SortedPage): string[] =>
  entries.map(({ sortKey, attributes, xattr }) =>
    `${sortKey} ${attributes.kind === "file" ? attributes.sizeBytes : ""} ${xattr?.[0] ?? ""}`.trim(),
  );

test("one request brings names, attributes and values, and counts no lookup", async () => {
  const writer = new Mounted();
  await writer.make("a", newDirectory);
  await writer.make("a0");
  await writer.vfs.setXattr(await writer.make("a.b"), xattrName, Uint8Array.of(7), 0, false, root);
  const at = await writer.again();
  await at.attributes(rootInode);
  const callsBefore = at.remote.callCount;
  const first = await pageOf(at, "", 2);
  expect([shown(first), at.remote.callCount - callsBefore, at.vfs.holdings.lookedUpInodes]).toEqual([["a.b 0 7", "a/"], 1, 0]);
  expect(await pageOf(at, first.next ?? "")).toMatchObject({ entries: [{ name: "a0" }], next: null });
  expect(shown(await pageOf(at, "a.b\0x"))).toEqual(["a/", "a0 0"]);
});

test("a page shows what another mount has not sent yet", () =>
  withTwo(async (one, other) => {
    const ino = await one.make("open");
    const handle = await one.open(ino);
    expect(shown(await pageOf(other))).toEqual(["open 0"]);
    await one.write(handle, 0, "a");
    one.remote.pause();
    await one.write(handle, 1, "bc");
    await one.vfs.setXattr(ino, xattrName, Uint8Array.of(7), 0, false, root);
    const page = pageOf(other);
    await expect.poll(() => other.calls("sorted")).toBe(2);
    one.remote.resume();
    expect([shown(await page), other.vfs.holdings.lookedUpInodes]).toEqual([["open 3 7"], 0]);
    await one.make("new");
    expect(shown(await pageOf(other))).toEqual(["new 0", "open 3 7"]);
  }));

test("large values make a page shorter", async () => {
  const at = new Mounted();
  for (let count = 10; count < 30; count++)
    await at.vfs.setXattr(await at.make(`f${count}`), xattrName, new Uint8Array(65_536), 0, false, root);
  const first = await pageOf(at);
  const second = await pageOf(at, first.next ?? "");
  expect([first.entries.length, second.entries.length, second.next]).toEqual([11, 9, null]);
});

test.each([0o744, 0o711])("the caller needs the rights to read and to search (%d)", async (mode) => {
  const at = new Mounted();
  const ino = await at.make("closed", { ...newDirectory, mode });
  await expect(at.vfs.sorted.page(ino, { from: "", limit: 1, xattrName }, ada)).rejects.toThrow(/^ACCESS_DENIED/);
});
