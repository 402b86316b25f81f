/**
 * Small files come from the nodes that store them, for clients with and without the grant `root`,
 * and not for one with a rate limit.
 */
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { connectGateway, enrolMachine } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import { rootInode, silentLogger } from "@cfs/core";
import type { Name } from "@cfs/core";
import { connect } from "@cfs/library";
import { addressOf } from "@cfs/rpc";
import type { KeptPlan } from "@cfs/session/client";
import { freePort, programArguments, run, TestNode, withNodes } from "@cfs/testkit";
import { parseToken } from "@cfs/trust";
import type { FilePlans } from "@cfs/vfs";
import { expect, test, vi } from "vitest";

const caller = { uid: 1000, gid: 1000, pid: 0, groups: null };
const files = new Map(Array.from({ length: 60 }, (_, at) => [`f${at}` as Name, randomBytes(102_400 - (at % 4))]));

async function directoryOf({ vfs, remote }: ConnectedVfs) {
  return remote.top?.root ?? (await vfs.lookup(rootInode, "set" as Name, caller)).attributes.ino;
}

/** Wrong bytes fail at once. Returns the share of the files that has come from the nodes. */
async function directShare(client: ConnectedVfs): Promise<number> {
  const [{ vfs, reader }, directory] = [client, await directoryOf(client)];
  const beforeBytes = reader.readBytes;
  for (const [name, bytes] of files) {
    const { handle } = await vfs.open((await vfs.lookup(directory, name, caller)).attributes.ino, 0, caller);
    const result = await vfs.read(handle, 0, 1 << 20);
    expect(Buffer.concat(result.parts).equals(bytes), name).toBe(true);
    result.release();
    await vfs.release(handle);
  }
  return (reader.readBytes - beforeBytes) / (files.size * 102_400);
}

/** The most tickets for one segment, of each file with a plan. */
async function ticketCounts(client: ConnectedVfs): Promise<Map<Name, number>> {
  const plans: FilePlans = new Map();
  const { entries } = await client.remote.fetchDirectory(await directoryOf(client), 0, 100, false, "read", plans);
  const counts = new Map<Name, number>();
  for (const { name, ino } of entries)
    for (const piece of (plans.get(ino) as KeptPlan).pieces ?? [])
      if (piece.kind !== "server")
        counts.set(name, Math.max(counts.get(name) ?? 0, piece.segment.places.filter(({ ticket }) => ticket.length > 0).length));
  return counts;
}

test("each client gets the tickets that it may have, and the right bytes with a frozen node", () =>
  withNodes({ nodes: 0 }, async (cluster) => {
    const [env, squashed] = [{ ...cluster.environment, HOME: cluster.base }, join(cluster.base, "squashed")];
    const [serving, ...others] = await Promise.all(
      [1, 2, 3].map(async (number) => new TestNode(cluster.base, number, await freePort(), 2)),
    );
    const server = addressOf(serving.address);
    const admin = async (line: string): Promise<string> =>
      (await run(process.execPath, programArguments(`admin ${line} --server ${serving.address}`.split(" ")), { env, timeoutMs: 60_000 }))
        .stdout;
    const tokenFor = async (role: string): Promise<string> =>
      (JSON.parse(await admin(`token create ${role} --json`)) as { token: string }).token;
    cluster.nodes.push(serving, ...others);
    await serving.start(["init", "--shards", "1"], env);
    for (const other of others) await other.start(["join", "--token", await tokenFor("--node")], env);
    await expect.poll(() => admin("status"), { timeout: 120_000, interval: 1_000 }).toMatch(/may fail now.*1 server/);
    await using stack = new AsyncDisposableStack();
    const open = async (home: string): Promise<ConnectedVfs> =>
      stack.adopt(await connectGateway(silentLogger, { server, home, name: "test" }), (client) => client.close());
    {
      await using writer = await connect({ server: serving.address, home: cluster.base });
      await writer.mkdir("/set");
      await writer.writeFile("/set/secret", randomBytes(102_400), { mode: 0o600 });
      await Promise.all([...files].map(([name, bytes]) => writer.writeFile(`/set/${name}`, bytes, { flush: true })));
    }
    // Only the machine of a tenant shows its certificate to a server on the same machine.
    await admin("tenant create team --path /set");
    const token = parseToken(await tokenFor("--client --tenant team"));
    await enrolMachine({ token, servers: [server], home: squashed, signal: new AbortController().signal });
    const [withRoot, withoutRoot] = [await open(cluster.base), await open(squashed)];
    // The servers first move the data from the log to segments.
    await vi.waitUntil(async () => (await ticketCounts(withRoot)).size > files.size, { timeout: 60_000, interval: 500 });
    await vi.waitUntil(async () => (await ticketCounts(withoutRoot)).size > files.size / 2, { timeout: 60_000, interval: 500 });
    const [all, own] = [await ticketCounts(withRoot), await ticketCounts(withoutRoot)];
    expect([own.has("secret" as Name), Math.max(...own.values()) < Math.min(...all.values())]).toEqual([false, true]);
    // Without a plan from its record, only the fourth read of a file would be direct.
    for (const client of [withRoot, withoutRoot])
      expect(Math.max(await directShare(client), await directShare(client), await directShare(client))).toBeGreaterThan(0.4);

    const node = others[0];
    node.signal("SIGSTOP");
    await Promise.all([withRoot, withoutRoot].map(directShare)).finally(() => node.signal("SIGCONT"));

    await admin(`rate set ${withRoot.remote.clientId} --rate 1G`);
    await vi.waitUntil(async () => (await ticketCounts(withRoot)).size === 0, { timeout: 60_000, interval: 200 });
    await vi.waitUntil(async () => (await directShare(withRoot)) === 0, { timeout: 60_000 });
  }));
