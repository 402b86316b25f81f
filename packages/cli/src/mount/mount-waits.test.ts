import type { Client, Wait } from "@cfs/api";
import { expect, test } from "vitest";
import { waitText } from "./mount-waits.ts";

const clients = [
  { clientId: "a", host: "web", mountpoint: "/mnt", isConnected: true, isSuspended: false },
  { clientId: "b", host: "lap\u001btop", mountpoint: "/cfs", isConnected: false, isSuspended: true },
] as Client[];
const wait: Wait = {
  waiter: "a",
  holders: ["b"],
  kind: "lock",
  mode: "write",
  waitedMs: 12_000,
  inode: 70_000,
  path: "/d\nb",
  isPathPublic: true,
};

test.each<[Partial<Wait>, string]>([
  [{}, "write lock on /d\\nb, held by lap\\x1btop:/cfs (suspended)"],
  [{ path: "", holders: ["a", "c"] }, "write lock on inode 70000, held by another program on the same mount, client c"],
  [{ kind: "lease", mode: "read", inode: 0, path: "", holders: [] }, "read lease on a directory, behind other requests"],
])("a wait is one line of text, whatever the names are: %j", (changed, expected) => {
  expect(waitText({ ...wait, ...changed }, clients)).toBe(`web:/mnt has waited 12 s for a ${expected}`);
});
