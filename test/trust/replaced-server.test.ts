/** A server of a cluster loses all its drives, joins again, and its old number is removed. */
import { mkdir, readdir, rename } from "node:fs/promises";
import { join } from "node:path";
import { freePort, programArguments, run, TestNode, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";

const timeoutMs = 30_000;

test("each step of replacing a server says what to do next", { timeout: 120_000 }, async () => {
  await withNodes({ nodes: 0 }, async (cluster) => {
    const { base } = cluster;
    const env = { ...cluster.environment, HOME: base };
    const [first, second] = [new TestNode(base, 1, await freePort(), 1), new TestNode(base, 2, await freePort(), 1)];
    const admin = async (line: string, HOME = base): Promise<string> => {
      const words = programArguments(["admin", ...line.split(" "), "--server", first.address]);
      const { stdout, stderr } = await run(process.execPath, words, { env: { ...env, HOME }, timeoutMs });
      return stdout + stderr;
    };
    const joinAnew = async (): Promise<unknown> => {
      const { token } = JSON.parse(await admin("token create --node --json")) as { token: string };
      return second.start(["join", "--token", token], env);
    };
    cluster.nodes.push(first, second);
    await first.start(["init", "--shards", "1"], env);
    await joinAnew();
    await expect.poll(() => admin("drive list"), { timeout: timeoutMs }).toContain("n2d1");
    expect(await admin("status", join(base, "root"))).toContain("be the user who runs it");

    await second.end("SIGTERM");
    const [drive = ""] = second.data;
    const old = new TestNode(base, 3, await freePort(), 1);
    await rename(drive, old.data[0] ?? "");
    await mkdir(drive, { mode: 0o700 });
    await expect(second.start(["start"], env)).rejects.toThrow("a server of a cluster has used these directories");
    expect(await readdir(drive)).toEqual([]);

    await joinAnew();
    await expect.poll(() => admin("status"), { timeout: timeoutMs }).toContain("server 3 has its address now");
    expect(await admin("status")).not.toMatch(/drive add|drive replace|server start/);
    for (let count = 0; count < 2; count++) expect(await admin("node remove 2 --no-wait")).toContain("server 2 is removed");
    cluster.nodes.push(old);
    await expect(old.start(["start"], env)).rejects.toThrow("server 2 was removed from its cluster");
  });
});
