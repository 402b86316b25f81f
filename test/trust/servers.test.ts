/**
 * Two servers with certificates, seen from the outside: their ports, their audit logs, their
 * secrets.
 */
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { mkdir, readFile } from "node:fs/promises";
import { connect } from "node:net";
import { join } from "node:path";
import { addressOf } from "@cfs/rpc";
import { freePort, programArguments, run, TestNode, withNodes } from "@cfs/testkit";
import { expect, test } from "vitest";

const timeoutMs = 60_000;

/** What a port answers to the first bytes of HTTP/2 without TLS. */
async function plainAnswer(address: string): Promise<Buffer> {
  const socket = connect(addressOf(address));
  socket.end("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
  return Buffer.concat((await socket.toArray().catch(() => [])) as Buffer[]);
}

/** The next packet that somebody sends to a server that has ended. */
async function gossipTo(address: string): Promise<Buffer> {
  await using socket = createSocket("udp4").bind(addressOf(address).port, "127.0.0.1");
  return ((await once(socket, "message", { signal: AbortSignal.timeout(timeoutMs) })) as [Buffer])[0];
}

/** The token stays unused. */
async function mustNotJoinWithData({ base }: { readonly base: string }, token: string, env: NodeJS.ProcessEnv): Promise<void> {
  const alone = new TestNode(base, 3, await freePort(), 1);
  await alone.start(["start", "--shards", "1"], env);
  await alone.end("SIGTERM");
  await expect(alone.start(["join", "--token", token], env)).rejects.toThrow("a file system of their own");
}

test("no port speaks plain text, admin commands are audited, and no secret is shown", async () => {
  await withNodes({ nodes: 0 }, async (cluster) => {
    const { base } = cluster;
    const env = { ...cluster.environment, HOME: base };
    const [first, second] = [new TestNode(base, 1, await freePort(), 1), new TestNode(base, 2, await freePort(), 1)];
    const http = `127.0.0.1:${await freePort()}`;
    const admin = async (line: string): Promise<string> => {
      const { stdout, stderr } = await run(process.execPath, programArguments(["admin", ...line.split(" "), "--server", first.address]), {
        env,
        timeoutMs,
      });
      return stdout + stderr;
    };
    cluster.nodes.push(first, second);
    await first.start(["init", "--shards", "1", "--log", "debug", "--http", http], env);
    const { token } = JSON.parse(await admin("token create --node --json")) as { token: string };
    await mustNotJoinWithData(cluster, token, env);
    await second.start(["join", "--token", token, "--log", "debug"], { ...env, HOME: join(base, "other") });
    await expect(new TestNode(base, 5, await freePort(), 1).start(["join", "--token", token], env)).rejects.toThrow("token create --node");
    await expect.poll(() => admin("drive list"), { timeout: timeoutMs }).toContain("n2d1");
    expect(await admin("node drain 1")).toContain("no other one can issue certificates");

    const sockets = (await run("ss", ["-Hltunp"], { timeoutMs })).stdout.split("\n").filter((line) => line.includes(`pid=${first.pid},`));
    const ports = sockets.map((line) => line.split(/\s+/)).map((words) => `${words[0]} ${words[4]}`);
    expect(ports.toSorted()).toEqual([`tcp ${first.address}`, `udp ${first.address}`, `tcp ${http}`].toSorted());
    // Nothing, or an alert of TLS.
    expect((await plainAnswer(first.address))[0]).toBeOneOf([undefined, 21]);

    // The only drive of the second server goes, with its secrets and its journal.
    const fresh = join(base, "fresh");
    await mkdir(fresh);
    expect(await admin(`drive replace ${second.data[0]} ${fresh}`)).toContain("has replaced the old drive");
    const audit = await admin("audit");
    expect(audit).toMatch(/client [0-9a-f]{8} at \S+ +replace drive .*fresh.* ok/);
    const secrets = JSON.parse(await readFile(join(fresh, "secrets.json"), "utf8")) as Record<
      "clusterId" | "nodeId" | "key" | "gossipKey",
      string
    >;

    await second.end("SIGKILL");
    const packet = await gossipTo(second.address);
    for (const form of ["utf8", "hex"] as const) expect(packet.includes(Buffer.from(secrets.nodeId, form))).toBe(false);
    const twin = new TestNode(base, 4, await freePort(), 1);
    await run("cp", ["-a", fresh, ...twin.data], { timeoutMs });
    await second.start(["start", "--data", fresh], env);
    await expect(twin.start(["start"], env)).rejects.toThrow(`server 2 runs already at ${second.address}`);
    await expect.poll(() => admin("drive list"), { timeout: timeoutMs }).toMatch(/ ok .*fresh/);

    const files = [first.logPath, second.logPath, `/proc/${first.pid}/cmdline`, `/proc/${first.pid}/environ`];
    const texts = await Promise.all(files.map((path) => readFile(path, "utf8")));
    const shown = [...texts, audit, await admin("status --json"), await (await fetch(`http://${http}/metrics`)).text()].join("\n");
    const authority = (await readFile(join(base, ".cfs", secrets.clusterId, "authority.secret"), "utf8")).trim();
    for (const secret of ["PRIVATE KEY", secrets.key.split("\n")[2], secrets.gossipKey, authority, token.slice(9, 40)])
      expect(shown).not.toContain(secret);
  });
});
