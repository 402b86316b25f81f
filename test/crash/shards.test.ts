/**
 * A file system of three shards with every new directory in another one than its parent: programs
 * go on while the server is killed, and a check finds nothing. Needs root and /dev/fuse.
 *
 * CFS_TEST_SHARDS=3 runs any other system test on such a file system.
 */
import {
  linkSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmdirSync,
  statfsSync,
  statSync,
  unlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { withCluster } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { replayCommand, whySkipped } from "../settings.ts";
import { expectCleanFsck } from "./workload.ts";

const reason = whySkipped("a file system of several shards");
const shards = 3;
const large = Buffer.alloc(3 << 20, "large");
/** Moves files, directories and names between shards, and leaves one file behind. */
const script = `
set -e
for i in $(seq 1 60); do
  mkdir -p "work$i/a/b"
  echo "$i" > "work$i/a/b/file"
  mv "work$i/a/b" "work$i/b"
  ln "work$i/b/file" "file$i"
  rm -r "work$i"
done
`;

describe.skipIf(reason !== null)("a file system of several shards", () => {
  test("keeps everything when the server is killed", { timeout: 300_000 }, async () => {
    await withCluster({ drives: 3, shards, replay: replayCommand("test/crash/shards.test.ts") }, async (cluster) => {
      let mount = await cluster.mount();
      const at = (...names: string[]): string => join(mount.path, ...names);
      mkdirSync(at("one/two/three"), { recursive: true });
      // Each shard gives out numbers from stripes of its own (namespace/src/number-ranges.ts).
      const homes = ["", "one", "one/two", "one/two/three"].map((name) => Math.floor(statSync(at(name)).ino / 65_536) % shards);
      expect(homes.slice(1).filter((shard, index) => shard === homes[index])).toEqual([]);
      writeFileSync(at("one/two/three/large"), large);
      // Not in the shard of the root directory.
      writeFileSync(at("one/large"), large);
      linkSync(at("one/two/three/large"), at("one/linked"));
      renameSync(at("one/two/three"), at("moved"));
      expect(() => rmdirSync(at("one"))).toThrow("ENOTEMPTY");

      const working = cluster.run("bash", ["-c", `cd "$1" && ${script}`, "work", mount.path]);
      await expect.poll(() => readdirSync(mount.path).includes("file5"), { timeout: 60_000 }).toBe(true);
      await cluster.kill9Server();
      await cluster.startServer();
      expect(await working).toMatchObject({ code: 0, stderr: "" });
      await cluster.cfsMust(["umount", mount.path]);

      await cluster.kill9Server();
      await cluster.startServer();
      mount = await cluster.mount();
      const left = readdirSync(mount.path);
      expect(left.toSorted()).toEqual([...Array.from({ length: 60 }, (_, index) => `file${index + 1}`), "moved", "one"].toSorted());
      for (let index = 1; index <= 60; index++) expect(readFileSync(at(`file${index}`), "utf8")).toBe(`${index}\n`);
      unlinkSync(at("moved/large"));
      for (const name of ["one/linked", "one/large"]) expect(readFileSync(at(name)).equals(large), name).toBe(true);
      await expectCleanFsck(cluster);
    });
  });

  test("links, moves and removes many files in series, also while the server is killed", async () => {
    await withCluster({ drives: 3, shards, replay: replayCommand("test/crash/shards.test.ts") }, async (cluster) => {
      let mount = await cluster.mount();
      const at = (...names: string[]): string => join(mount.path, ...names);
      const names = Array.from({ length: 1_000 }, (_, index) => `file${index}`).toSorted();
      mkdirSync(at("one/two/three"), { recursive: true });
      for (const name of names) writeFileSync(at("one", name), name);
      const steps = ["ln one/file* one/two", "mv one/two/file* one/two/three", "rm one/file*", "rm one/two/three/file*[1-9]"];
      for (const step of steps) {
        const working = cluster.run("bash", ["-c", `cd "$1" && ${step} && sync .`, "work", mount.path]);
        await setTimeout(30 + 100 * Math.random());
        await cluster.kill9Server();
        await cluster.startServer();
        expect(await working, step).toMatchObject({ code: 0, stderr: "" });
      }
      await cluster.cfsMust(["umount", mount.path]);
      mount = await cluster.mount();
      expect([readdirSync(at("one")), readdirSync(at("one/two"))]).toEqual([["two"], ["three"]]);
      const left = readdirSync(at("one/two/three")).toSorted();
      expect(left).toEqual(names.filter((name) => name.endsWith("0")));
      expect(left.map((name) => readFileSync(at("one/two/three", name), "utf8"))).toEqual(left);
      const { files, ffree } = statfsSync(mount.path);
      expect(files - ffree).toBe(left.length + 4);
      await expectCleanFsck(cluster);
    });
  });
});
