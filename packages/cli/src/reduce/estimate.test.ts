import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { linkSync, mkdirSync, mkdtempDisposableSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { listMounts, parseServers } from "@cfs/core";
import { expect, test } from "vitest";
import { mountsToSearch } from "../input/cluster-path.ts";
import { memoryUi } from "../testing.ts";
import { estimate } from "./estimate.ts";

test("it reads each regular file once, whatever its name, and follows no link", async () => {
  using top = mkdtempDisposableSync(join(tmpdir(), "cfs-estimate-"));
  const at = (name: string): string => join(top.path, name);
  const bytes = randomBytes(100_000);
  mkdirSync(at("ä b"));
  writeFileSync(at("ä b/one"), bytes);
  writeFileSync(Buffer.concat([Buffer.from(at("no text")), Buffer.of(0xff)]), bytes);
  linkSync(at("ä b/one"), at("second name"));
  symlinkSync(top.path, at("loop"));
  execFileSync("mkfifo", [at("pipe")]);
  const { ui, abort } = memoryUi({});
  expect(await estimate(at("loop"), parseServers("a:1"), ui)).toMatchObject({
    fileCount: 2,
    unreadableCount: 0,
    logicalBytes: 200_000,
    storedBytes: 100_000,
  });
  await expect(estimate(at("missing"), parseServers("a:1"), ui)).rejects.toMatchObject({ code: "NOT_FOUND" });
  abort();
  await expect(estimate(top.path, parseServers("a:1"), ui)).rejects.toThrow(/abort/);
});

test("a path from the root is not looked for in the mounts of other clusters", () => {
  const mounts = listMounts("a:1,b:1 /ours fuse.cfs rw\nc:1 /theirs fuse.cfs rw");
  expect(mountsToSearch(mounts, parseServers("b:1"))).toMatchObject([{ mountpoint: "/ours" }]);
  expect(mountsToSearch(mounts, parseServers("d:1"))).toEqual([]);
});
