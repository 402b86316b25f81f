/** A change of rights on one site is neither overlooked nor undone by the other. */
import { expect, test } from "vitest";
import type { Node } from "./item-format.ts";
import { contentTagOf, hasSameAttributes, isSameKind, mergeAttributes } from "./nodes.ts";

const time = { sec: 1, nsec: 1 };
const acl = (byte: number) => ({ name: "system.posix_acl_access", value: Uint8Array.of(byte) });
const base: Node = {
  kind: "file",
  mode: 0o644,
  uid: 1,
  gid: 1,
  rdev: 0,
  sizeBytes: 1,
  atime: time,
  mtime: time,
  changedMs: 0,
  target: null,
  xattrs: [acl(1)],
};

test.each<[string, Partial<Node>, Partial<Node>, boolean]>([
  ["the mode", { mode: 0o600 }, { mode: 0o666 }, true],
  ["the owner", { uid: 2 }, { uid: 3 }, true],
  ["the group", { gid: 2 }, { gid: 3 }, true],
  ["the ACL", { xattrs: [] }, { xattrs: [acl(2)] }, true],
  ["the mtime", { mtime: { sec: 2, nsec: 1 } }, { mtime: { sec: 1, nsec: 2 } }, false],
])("one change of %s wins at any time, and of two the later one", (_what, ours, others, isConflict) => {
  const [mine, theirs] = [
    { ...base, ...ours },
    { ...base, ...others },
  ];
  expect([mine, theirs, base].map((node) => hasSameAttributes(node, base))).toEqual([false, false, true]);
  for (const isMineLater of [false, true]) {
    expect(mergeAttributes(base, mine, base, isMineLater)).toEqual({ node: mine, isConflict: false });
    expect(mergeAttributes(base, base, theirs, isMineLater)).toEqual({ node: theirs, isConflict: false });
    expect(mergeAttributes(base, mine, mine, isMineLater)).toEqual({ node: mine, isConflict: false });
    for (const old of [base, null]) {
      expect(mergeAttributes(old, mine, theirs, isMineLater)).toEqual({ node: isMineLater ? mine : theirs, isConflict });
      expect(mergeAttributes(old, theirs, mine, isMineLater)).toEqual({ node: isMineLater ? theirs : mine, isConflict });
    }
  }
});

test("another kind, device, target or size is another file", () => {
  const changes: Partial<Node>[] = [{}, { kind: "fifo" }, { rdev: 1 }, { target: Buffer.from("t") }];
  expect(changes.map((change) => isSameKind(base, { ...base, ...change }))).toEqual([true, false, false, false]);
  expect(contentTagOf({ ...base, sizeBytes: 2 })).not.toBe(contentTagOf(base));
});
