/**
 * Needs root and FUSE. A machine with limits on three servers. Rates depend on the load of the
 * machine, so this looks at counters, and test/bench/src/rates.ts measures.
 */
import { randomBytes } from "node:crypto";
import { mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import type { Rate, RateListReply } from "@cfs/api";
import { whyNoMounts, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const large = randomBytes(12 << 20);
const slowly = { interval: 500, timeout: 60_000 };

test.skipIf(why !== null)("limits count and hold the work of a machine, and outlast the coordinator", { timeout: 240_000 }, () =>
  withNodes({ drives: 1, serverFlags: ["--shards", "3"] }, async (cluster) => {
    const servers = (): string[] => ["--server", cluster.nodes.find(({ isRunning }) => isRunning)?.address ?? ""];
    const rate = (line: string) => cluster.cfs(["admin", "rate", ...line.split(" "), ...servers()]);
    const json = async (line: string): Promise<readonly Rate[] | undefined> =>
      (JSON.parse((await rate(`${line} --json`)).stdout) as Partial<RateListReply>).rates;
    const use = async (): Promise<Rate | undefined> => (await json("list"))?.find(({ kind }) => kind === "client");
    // A change of leaders may interrupt the call, and the same call again does no harm.
    const set = (line: string) => expect.poll(() => json(`set ${line}`), slowly);
    const [writer, reader] = await Promise.all([cluster.mount("writer"), cluster.mount("reader")]);

    await expect.poll(async () => (await rate(`set ${writer.path} --rate 1K`)).stderr, slowly).toContain("from 64K");
    await set(`${writer.path} --rate 8M --ops 200`).toMatchObject([{ name: hostname(), limitBytesPerSec: 8 << 20, limitOpsPerSec: 200 }]);

    // The reader recalls what the writer has not sent yet.
    await mkdir(join(writer.path, "small"));
    await writeFile(join(writer.path, "large"), large);
    for (let index = 0; index < 50; index++) await writeFile(join(writer.path, `small/${index}`), `${index}`);
    expect(await readdir(join(reader.path, "small"))).toHaveLength(50);
    expect(large.equals(await readFile(join(reader.path, "large")))).toBe(true);

    const coordinator = await cluster.serving();
    await coordinator.end("SIGTERM");
    await expect.poll(use, slowly).toMatchObject({ limitBytesPerSec: 8 << 20, limitOpsPerSec: 200 });

    // A new epoch begins the counters anew, so each attempt brings its own file.
    let round = 0;
    const isCountedAndHeld = async (): Promise<boolean> => {
      const [name, before] = [`round${round++}`, (await use())?.totalBytes ?? 0];
      await writeFile(join(writer.path, name), large, { flush: true });
      if (!large.equals(await readFile(join(reader.path, name)))) wrong.push(name);
      const { totalBytes = 0, totalHeldMs = 0 } = (await use()) ?? {};
      // More than one direction, although the last report may still be on its way.
      return totalBytes - before > 1.5 * large.length && totalHeldMs > 0;
    };
    const wrong: string[] = [];
    await expect.poll(isCountedAndHeld, { interval: 1, timeout: 120_000 }).toBe(true);
    expect(wrong).toEqual([]);

    await set(`${hostname()} --rate 0`).toMatchObject([{ limitBytesPerSec: 0, limitOpsPerSec: 200 }]);
    await set("--background --weight 20").toMatchObject([{ kind: "background", weight: 20 }]);
    await set(`${hostname()} --ops 0`).toEqual([]);
    expect(await readFile(join(writer.path, "small/49"), "utf8")).toBe("49");
  }),
);
