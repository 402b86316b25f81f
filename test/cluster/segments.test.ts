/**
 * Files of three servers with two drives each: their segments lie on all of them, so what was
 * synced can be read when any one server is gone, also when it was the one that served. Needs root
 * and /dev/fuse.
 */
import { randomBytes } from "node:crypto";
import { open, readFile } from "node:fs/promises";
import { join } from "node:path";
import type { Node } from "@cfs/api";
import { withNodes } from "@cfs/testkit";
import type { NodeCluster, TestNode } from "@cfs/testkit";
import { describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("segments on the drives of several servers");

/** Large ones go to segments at once, the others through the log. */
const sizes = [3_000_000, 200_000, 30_000];

class Files {
  readonly #contents: Map<string, Buffer> = new Map();

  /** Each file is synced. */
  async write(directory: string, round: string): Promise<void> {
    for (const [index, size] of sizes.entries()) {
      const [name, bytes] = [`${round}-${index}`, randomBytes(size)];
      const file = await open(join(directory, name), "w");
      await file.writeFile(bytes);
      await file.sync();
      await file.close();
      this.#contents.set(name, bytes);
    }
  }

  /** Those that have other bytes there. */
  async wrongIn(directory: string): Promise<string[]> {
    const wrong: string[] = [];
    for (const [name, bytes] of this.#contents) {
      const found = await readFile(join(directory, name));
      if (!found.equals(bytes)) wrong.push(name);
    }
    return wrong;
  }
}

async function wrongNow(cluster: NodeCluster, files: Files, name: string): Promise<string[]> {
  // A new mount has nothing in memory.
  const mount = await cluster.mount(name, await cluster.serving());
  return files.wrongIn(mount.path);
}

/** A server that is lost makes room for a new one, which can take over as it could. */
async function replace(cluster: NodeCluster, lost: TestNode): Promise<void> {
  const by = await cluster.serving();
  const isGone = ({ address, state }: Node): boolean => address === lost.address && state === "NODE_DOWN";
  const number = (await cluster.until((nodes) => nodes.some(isGone))).find(isGone)?.number;
  const remove = ["admin", "node", "remove", "--server", by.address, String(number)];
  await cluster.cfsMust(remove);
  // A repeated command follows the rebuild again.
  expect((await cluster.cfsMust(remove)).stdout).toContain(`server ${number} is removed`);
  await expect(cluster.cfsMust(remove.with(-1, "99"))).rejects.toThrow("there is no server");
  const added = await cluster.join(by);
  await cluster.until(
    (nodes) => nodes.length === 3 && nodes.some(({ address, role }) => address === added.address && role === "ROLE_VOTES"),
  );
}

describe.skipIf(reason !== null)("three servers with two drives each", () => {
  test("have all synced data while any one of them is gone", { timeout: 400_000 }, async () => {
    await withNodes({ serverFlags: ["--shards", "16"] }, async (cluster) => {
      const files = new Files();
      const mount = await cluster.mount();
      await files.write(mount.path, "all");
      for (let round = 1; round <= 3; round++) {
        const gone = await cluster.serving();
        await gone.end("SIGKILL");
        await cluster.until((nodes) => nodes.some(({ role, address }) => role === "ROLE_COORDINATES" && address !== gone.address));
        expect(await wrongNow(cluster, files, `without-serving-${round}`)).toEqual([]);
        await files.write(mount.path, `two-${round}`);
        await cluster.restart(gone);
        await cluster.untilOneMayFail();
      }
      const serving = await cluster.serving();
      const other = cluster.nodes.find((node) => node !== serving) ?? expect.unreachable("there are three nodes");
      await other.end("SIGKILL");
      expect(await wrongNow(cluster, files, "without-another")).toEqual([]);
      await replace(cluster, other);
      expect(await wrongNow(cluster, files, "with-a-new-one")).toEqual([]);
    });
  });
});
