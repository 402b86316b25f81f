/** Encrypted drives, with real servers and mounts. Needs root and /dev/fuse. */
import { randomBytes } from "node:crypto";
import { appendFileSync, existsSync, globSync, mkdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { basename, join } from "node:path";
import type { EncryptionStatusReply } from "@cfs/api";
import { queryMount } from "@cfs/mount";
import { run } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { buildMs, builtRelease } from "../releases/built-release.ts";
import { whySkipped } from "../settings.ts";
import { withTierBed } from "../tier/tier-bed.ts";
import type { TierBed } from "../tier/tier-bed.ts";

const secret = "Quarterly-Salaries";
const newKey = (): string => `${randomBytes(32).toString("hex")}\n`;
const keyFileOf = (node: TestNode): string => `${node.logPath}.key`;
const firstKey = newKey();

async function giveKey(node: TestNode): Promise<void> {
  writeFileSync(keyFileOf(node), firstKey, { mode: 0o600 });
  node.flags = node.number === 2 ? ["--drive-key-command", `cat ${keyFileOf(node)}`] : ["--drive-key-file", keyFileOf(node)];
}

/** One file each for the state, the journal and the fragments. They do not compress. */
async function writeSecrets(bed: TierBed, name: string): Promise<void> {
  for (const sizeBytes of [100, 50_000, 6 << 20]) {
    const bytes = randomBytes(sizeBytes);
    for (let at = 0; at < sizeBytes; at += 100_000) bytes.write(secret, at);
    await bed.write(`${secret}/${name}-${sizeBytes}`, bytes);
  }
}

/** The folders and files at the top of the drives in which a search finds something. */
async function leaks({ cluster }: TierBed): Promise<string[]> {
  const words = [secret, "PRIVATE KEY", '"kind"', firstKey.trim()].flatMap((word) => ["-e", word]);
  const { stdout } = await run("grep", ["-rlsF", ...words, ...cluster.nodes.flatMap(({ data }) => data)], { timeoutMs: 90_000 });
  return [...new Set(stdout.match(/(?<=\/n\dd\d\/)[^/\n]+/g))].toSorted();
}

function filesOf({ data }: TestNode, pattern: string): string[] {
  return data.flatMap((drive) => globSync(join(drive, pattern))).toSorted();
}

async function states(bed: TierBed): Promise<string> {
  const { drives } = JSON.parse(await bed.must("admin", "encryption", "status", "--json")) as EncryptionStatusReply;
  return drives.map(({ state }) => state).join(" ");
}

/** Swaps two blocks, and changes a bit in the next. */
async function damage(path: string, blockBytes: number, offsetBytes = blockBytes): Promise<void> {
  await using file = await open(path, "r+");
  const { buffer, bytesRead } = await file.read(Buffer.alloc(3 * blockBytes), 0, 3 * blockBytes, offsetBytes);
  buffer.writeUInt8(buffer.readUInt8(2 * blockBytes) ^ 1, 2 * blockBytes);
  const blocks = [1, 0, 2].map((at) => buffer.subarray(at * blockBytes, (at + 1) * blockBytes));
  if (bytesRead === buffer.length) await file.writev(blocks, offsetBytes);
}

async function expectRefusals({ cluster, first }: TierBed): Promise<void> {
  const times = (): number[] => filesOf(first, "**").map((path) => statSync(path).ctimeMs);
  const start = ["server", "start", "--listen", first.address, ...first.data.flatMap((path) => ["--data", path])];
  const before = times();
  for (const [text, ...flags] of [
    ["is encrypted, and no key is given"],
    ["needs the key with the id", "--degraded", "--drive-key-command", `echo ${firstKey}`],
    ["is on the drive", "--drive-key-file", `${first.data[0]}/key`],
  ] as const) {
    const { code, stderr } = await cluster.cfs([...start, ...flags]);
    expect([code, stderr]).toEqual([1, expect.stringContaining(text)]);
  }
  expect(times()).toEqual(before);
}

describe.skipIf(whySkipped("encrypted drives") !== null)("encrypted drives", { timeout: 400_000 }, () => {
  test("they give nothing away, get a new key, and survive a kill, damage and their loss", () =>
    withTierBed({ driveMiB: 256, prepareNode: giveKey }, async (bed) => {
      const { cluster, first } = bed;
      await writeSecrets(bed, "first");
      appendFileSync(keyFileOf(first), newKey());
      const [rotated] = await Promise.all([bed.must("admin", "encryption", "rotate"), writeSecrets(bed, "second")]);
      expect(rotated).toContain("3 of 3 drives got a new key");
      writeFileSync(keyFileOf(first), readFileSync(keyFileOf(first), "utf8").replace(firstKey, ""));
      await first.end("SIGKILL");
      expect(await leaks(bed)).toEqual([]);
      await expectRefusals(bed);

      const [drive = ""] = first.data;
      for (const path of globSync(`${drive}/journal/0*.log`)) await damage(path, 4096);
      for (const path of globSync(`${drive}/segments/*.cfs`)) for (let at = 4096; at < 4 << 20; at += 1 << 20) await damage(path, 4096, at);
      for (const path of globSync(`${drive}/state/kv/*.{log,sst}`)) await damage(path, 64);
      await cluster.restart(first);
      expect((await bed.cfs("admin", "scrub", "--json")).stdout).toMatch(/"fragmentsRepaired": [1-9]/);
      expect(await bed.must("admin", "scrub", "--json")).toContain('"fragmentsBad": 0');
      expect(readFileSync(first.logPath, "utf8")).toContain("filling a copy of the state");
      await bed.remount();
      expect(await bed.unreadable()).toEqual([]);

      await bed.setTier();
      await bed.flush();
      const drillFiles = new Set<string>();
      bed.proxy.faultOf = () => {
        for (const path of filesOf(first, "drill/CURRENT"))
          if (drillFiles.size === 0) drillFiles.add(readFileSync(path, "latin1").slice(0, 8));
        return null;
      };
      await bed.must("admin", "drill");
      expect([...drillFiles]).toEqual(["CFSSTAT1"]);
      await bed.loseEverything();
      vi.stubEnv("HOME", cluster.base);
      onTestFinished(() => void vi.unstubAllEnvs());
      await bed.beginRepair("--init", "--force");
      await bed.whenRepaired();
      await cluster.mount();
      expect(await bed.unreadable()).toEqual([]);
      mkdirSync(join(cluster.base, "added"), { mode: 0o700 });
      await bed.must("admin", "drive", "add", join(cluster.base, "added"));
      await bed.must("admin", "snapshot", "create", "/", "--name", secret);
      expect(await bed.must("admin", "audit")).toContain(secret);
      expect(await states(bed)).toBe("encrypted encrypted encrypted encrypted");
      expect(await bed.must("du", "/")).toContain(secret);
      const [index = ""] = /\/dev\/shm\/cfs-index-\w+/.exec(readFileSync(first.logPath, "utf8")) ?? [];
      expect(existsSync(index)).toBe(true);
      await first.end("SIGTERM");
      expect([await leaks(bed), existsSync(index)]).toEqual([[], false]);
      expect(globSync(`${drive}/*`).map((path) => basename(path))).toEqual(
        expect.arrayContaining(["audit.log", "history.log", "secrets.json"]),
      );
    }));

  test("a cluster is converted while it serves, and then takes no server without a key", () =>
    withTierBed({ nodes: 3, drives: 1, driveMiB: 256 }, async (bed) => {
      const { cluster, first } = bed;
      await writeSecrets(bed, "plain");
      // An fsync waits only for the journal. The state reaches the drives later.
      await expect.poll(() => leaks(bed), { timeout: 90_000 }).toEqual(expect.arrayContaining(["journal", "segments", "state"]));
      for (const node of cluster.nodes) {
        await giveKey(node);
        await node.end("SIGTERM");
        await cluster.restart(node);
        await bed.write(`during-${node.number}`, Buffer.from(secret));
      }
      await expect.poll(() => states(bed), { timeout: 90_000 }).toBe("converting converting converting");
      expect(await leaks(bed)).toEqual(["unconverted"]);
      expect((await bed.cfs("admin", "status")).stdout).toContain("plain data is left on 3 of 3 drives");
      await bed.remount();
      const [converted, unreadable] = await Promise.all([
        bed.must("admin", "encryption", "convert"),
        bed.unreadable(),
        writeSecrets(bed, "meanwhile"),
      ]);
      expect([converted, unreadable, await leaks(bed)]).toEqual([expect.stringContaining("all drives are encrypted"), [], []]);

      const key = newKey();
      for (const node of cluster.nodes) appendFileSync(keyFileOf(node), node.number === 2 ? "no key\n" : key);
      const partly = await bed.cfs("admin", "encryption", "rotate");
      expect([partly.code, partly.stdout]).toEqual([3, expect.stringMatching(/server 2: .*line 2 .* is not a key\nkeep the old key/)]);
      for (const node of cluster.nodes) writeFileSync(keyFileOf(node), key);
      expect(new Set((await bed.must("admin", "encryption", "rotate")).match(/\b[\da-f]{16}\b/g)).size).toBe(1);

      await bed.remount();
      expect(await bed.unreadable()).toEqual([]);
      const answer = await queryMount({ mountpoint: bed.mnt, options: "user_id=0" });
      expect("status" in answer && answer.status.directReadBytes).toBeGreaterThan(0);
      await expect(cluster.join(first)).rejects.toThrow("the cluster encrypts its drives");
    }));

  test.each(["6281954", "e887cd6e"])("release %s refuses them", { timeout: buildMs }, async (commit) => {
    const old = await builtRelease(commit);
    await withTierBed({ drives: 1, prepareNode: giveKey }, async ({ cluster, first }) => {
      await first.end("SIGKILL");
      const words = ["server", "start", "--degraded", "--listen", first.address, "--data", ...first.data];
      expect((await run(old, words, { env: cluster.environment, timeoutMs: 60_000 })).stderr).toContain("has format 3");
    });
  });
});
