/** Three servers replace their authority while a program writes. */
import { randomBytes } from "node:crypto";
import { appendFile, cp, mkdir, readdir, readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { freePort, programArguments, run, TestNode, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";

const timeoutMs = 90_000;
const patiently = { timeout: timeoutMs, interval: 1_500 };

/** An authority below an offline root, as an operator would make it. Gives the options of `add`. */
async function ownAuthority(base: string): Promise<string> {
  const common = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 400";
  const files = (name: string): string => `-subj /O=Example/CN=${name} -keyout ${base}/${name}.key -out ${base}/${name}.pem`;
  for (const rest of [files("root"), `${files("own")} -CA ${base}/root.pem -CAkey ${base}/root.key`])
    expect((await run("openssl", `${common} ${rest}`.split(" "), { timeoutMs })).code).toBe(0);
  return `--certificate ${base}/own.pem --key ${base}/own.key`;
}

/** Writes and syncs files until the result is called, which gives them by path. */
function keepWriting(directory: string): () => Promise<Map<string, Buffer>> {
  const stop = new AbortController();
  const written = new Map<string, Buffer>();
  const writing = (async () => {
    for (; !stop.signal.aborted; await delay(100)) {
      const [path, bytes] = [join(directory, `file-${written.size}`), randomBytes(written.size % 10 === 0 ? 1 << 20 : 9_000)];
      await writeFile(path, bytes, { flush: true });
      written.set(path, bytes);
    }
    return written;
  })();
  writing.catch(() => undefined); // The caller gets the error from the result.
  return () => (stop.abort(), writing);
}

test.skipIf(whySkipped("trust") !== null)(
  "a rotation with a rollback disturbs nobody, and audit logs outlive their nodes",
  { timeout: 400_000 },
  async () => {
    await withNodes({ nodes: 0 }, async (cluster) => {
      const { base } = cluster;
      const envOf = (home: string): NodeJS.ProcessEnv => ({ ...cluster.environment, HOME: join(base, home) });
      const newNode = async (number: number): Promise<TestNode> => new TestNode(base, number, await freePort(), 1);
      const [first, second, third] = [await newNode(1), await newNode(2), await newNode(3)];
      const cfs = (line: string, home = "operator", by = first): ReturnType<typeof run> =>
        run(process.execPath, programArguments([...line.split(" "), "--server", by.address]), { env: envOf(home), timeoutMs });
      const secretsOf = async ({ data }: TestNode): Promise<{ gossipKey: string; authorities: string[] }> =>
        JSON.parse(await readFile(`${data[0]}/secrets.json`, "utf8")) as Awaited<ReturnType<typeof secretsOf>>;
      cluster.nodes.push(first, second, third);
      await first.start(["init", "--shards", "3"], envOf("operator"));
      for (const node of [second, third])
        await node.start(["join", "--token", (await cfs("admin token create --node")).stdout.trim()], envOf("other"));
      await mkdir(join(base, "mnt"));
      expect(await cfs(`mount ${base}/mnt`)).toMatchObject({ code: 0 });
      const stopWriting = keepWriting(join(base, "mnt"));
      await cp(join(base, "operator"), join(base, "thief"), { recursive: true });
      const before = await secretsOf(third);

      const [clusterId = ""] = (await readdir(join(base, "operator/.cfs"))).filter((name) => name.length === 32);
      await appendFile(join(base, "operator/.cfs", clusterId, "authority.secret"), "a new secret\n");
      for (const step of [`add ${await ownAuthority(base)}`, "switch", "rollback", "switch", "retire"]) {
        await expect.poll(() => cfs(`admin authority ${step}`).then(({ code, stderr }) => code === 0 || stderr), patiently).toBe(true);
      }
      await expect
        .poll(async () => JSON.parse((await cfs("admin authority list --json")).stdout) as unknown, patiently)
        .toMatchObject({ behind: [] });
      const own = await readFile(join(base, "own.pem"), "utf8");
      await expect
        .poll(() => secretsOf(third), patiently)
        .toMatchObject({ authorities: [own], gossipKey: (await secretsOf(first)).gossipKey });
      expect((await secretsOf(third)).gossipKey).not.toBe(before.gossipKey);
      expect((await cfs("admin token list", "thief")).stderr).toContain("KEY_REJECTED");

      // The mount and the other nodes need new connections now. Somebody cuts the audit log
      // meanwhile.
      await expect.poll(async () => (await cfs("admin audit", "operator", second)).stdout, patiently).toMatch(/STEP_RETIRE +ok/);
      await first.end("SIGKILL");
      expect(await cfs("admin audit", "operator", second)).toMatchObject({
        code: 0,
        stdout: expect.stringContaining("create cluster") as unknown,
      });
      const log = `${first.data[0]}/audit.log`;
      await writeFile(log, (await readFile(log, "utf8")).replace(/\n.*/s, "\n"));
      await writeFile(join(base, "operator/.cfs", clusterId, "authority.secret"), "a new secret\n");
      await first.start(["start"], envOf("operator"));
      await expect
        .poll(() => cfs("admin audit"), patiently)
        .toMatchObject({ code: 3, stderr: expect.stringContaining("line 2 of") as unknown });

      const written = await stopWriting();
      await run(process.execPath, programArguments(["umount", join(base, "mnt")]), { env: envOf("operator"), timeoutMs });
      const token = (await cfs("admin token create --client --grant root")).stdout.trim();
      expect(await cfs(`mount --token ${token} ${base}/mnt`, "newcomer")).toMatchObject({ code: 0 });
      for (const [path, bytes] of written) expect((await readFile(path)).equals(bytes), path).toBe(true);
    });
  },
);
