/**
 * Needs root and FUSE. Two teams on one cluster: the mount of a tenant, and a client of our own
 * with its certificate, which asks for the files of the other team. With CFS_LONG=1 the shards are
 * on three servers.
 */
import { randomBytes } from "node:crypto";
import { mkdir, open, readdir, readFile, rename, rm, stat, statfs, symlink, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import type { RateListReply, Tenant } from "@cfs/api";
import { connectGateway } from "@cfs/client";
import type { ConnectedVfs } from "@cfs/client";
import { errnoByCode, rootInode, silentLogger, slotOfKey } from "@cfs/core";
import type { InodeNumber, Name } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import { addressOf } from "@cfs/rpc";
import { freePort, programArguments, run, TestNode, whyNoMounts, withNodes } from "@cfs/testkit";
import { retainUntil } from "@cfs/vfs";
import type { RemoteListener } from "@cfs/vfs";
import { expect, test } from "vitest";
import { RawClient } from "../nfs/raw-client.ts";
import { Service } from "../nfs/site.ts";

const why = whyNoMounts();
if (why !== null) console.warn(`skipped: ${why}`);

const isLong = process.env["CFS_LONG"] === "1";
const caller = { uid: 0, gid: 0, pid: 0, groups: null };
const name = (text: string): Name => text as Name;
const large = randomBytes(1 << 20);
const stale = /STALE_HANDLE/;

interface Inodes {
  readonly own: InodeNumber;
  readonly ownFile: InodeNumber;
  readonly other: InodeNumber;
  readonly otherFile: InodeNumber;
}

async function find({ vfs }: ConnectedVfs, path: string): Promise<InodeNumber> {
  let at = rootInode;
  for (const part of path.split("/")) at = (await vfs.lookup(at, name(part), caller)).attributes.ino;
  return at;
}

async function expectRequestsRefused({ remote, ways }: ConnectedVfs, { own, ownFile, other, otherFile }: Inodes): Promise<void> {
  expect((await remote.fetchInode(ownFile, true))?.sizeBytes).toBe(large.length);
  for (const ino of [rootInode, other, otherFile]) expect(await remote.fetchInode(ino, true)).toBeNull();
  expect(await remote.fetchDirent(own, name(".."), true)).toBeNull();
  const lock = { kind: "range", ino: otherFile, type: "write", begin: 0n, end: 1n, owner: "0".repeat(16), pid: 1 } as const;
  await remote.lock({ ...lock, ino: ownFile }, false);
  const snapshot = remote.viewAt((await remote.fetchSnapshots(own))[0]?.cut ?? 0);
  expect((await snapshot.fetchInode(ownFile, false))?.sizeBytes).toBe(large.length);
  const questions = [
    () => remote.fetchDirent(other, name("large"), true),
    () => remote.fetchDirectory(rootInode, 0, 10, true),
    () => remote.fetchNewNames(other, { watch: 0, position: 0 }),
    () => remote.fetchXattr(otherFile, "user.x"),
    () => remote.read(otherFile, 0, 10),
    () => remote.fetchPlan(otherFile, 0, large.length),
    () => remote.allot(otherFile, large.length),
    () => remote.seek(otherFile, 0, 3),
    () => remote.lock(lock, false),
    () => remote.lock({ ...lock, ino: (otherFile + 2 ** 40) as InodeNumber }, false),
    () => remote.testLock({ ...lock, kind: "whole" }),
    () => remote.fetchSnapshots(other),
    () => snapshot.fetchInode(otherFile, true),
    () => snapshot.fetchDirectory(rootInode, 0, 10, true),
    () => snapshot.read(otherFile, 0, 10),
    () => snapshot.fetchPlan(otherFile, 0, large.length),
  ];
  for (const ask of questions) await expect(ask(), String(ask)).rejects.toThrow(stale);
  const closed = [
    () => remote.fetchPath(otherFile),
    () => remote.watch({ caller, path: "", since: "" }),
    () => remote.askTrash({ action: "list", caller, path: "", parent: 0, after: null }),
    () => ways.call(adminService.status, {}, { timeoutMs: 60_000 }),
    () => ways.call(adminService.tenantList, {}, { timeoutMs: 60_000 }),
  ];
  for (const ask of closed) await expect(ask(), String(ask)).rejects.toThrow(/NOT_PERMITTED/);
}

/** They go past the vfs, which would not send them. */
async function expectCommandsRefused({ remote }: ConnectedVfs, { own, ownFile, other, otherFile }: Inodes): Promise<void> {
  const change = { caller, time: { sec: 1, nsec: 0 } };
  const move = { ...change, type: "rename", name: name("large"), newName: name("moved"), flags: 0, whiteout: 0 } as const;
  const copy = { ...change, type: "copyRange", sourceOffsetBytes: 0, targetOffsetBytes: 0, lengthBytes: 4096 } as const;
  const commands: ClientCommand[] = [
    { ...change, type: "link", ino: otherFile, parent: own, name: name("link") },
    { ...change, type: "link", ino: ownFile, parent: other, name: name("link") },
    { ...change, type: "unlink", parent: other, name: name("large"), directory: false },
    { ...change, type: "setXattr", ino: other, name: "user.x", value: Uint8Array.of(1), flags: 0, killSetGid: false },
    { ...change, type: "allocate", ino: otherFile, action: "punch", keepSize: true, offsetBytes: 0, lengthBytes: 4096 },
    { ...move, parent: other, newParent: own },
    { ...move, parent: own, newParent: other },
    { ...copy, source: otherFile, target: ownFile },
    { ...copy, source: ownFile, target: otherFile },
  ];
  const errnos: number[] = [];
  const listener = remote.listener as RemoteListener;
  remote.listener = { ...listener, onProgress: () => undefined, onRejected: ({ errno }) => void errnos.push(errno) };
  for (const [index, command] of commands.entries()) remote.submit(index + 1, command, [], null);
  await expect.poll(() => errnos).toEqual(commands.map(() => errnoByCode.STALE_HANDLE));
}

/** It takes leases on the files of the other team, and gives nothing back. */
async function expectNoDelay({ remote }: ConnectedVfs, { other, otherFile }: Inodes, otherPath: string): Promise<void> {
  remote.listener = { ...(remote.listener as RemoteListener), onRecall: () => undefined };
  for (const key of [slotOfKey(otherFile), other, otherFile]) await remote.takeLeases([{ key, mode: "write" }]);
  await writeFile(join(otherPath, "large"), large);
  await rename(join(otherPath, "old"), join(otherPath, "older"));
}

/** The other team has 8 MiB more, and the quota around both is 1 GiB. */
async function expectOwnFigures({ remote }: ConnectedVfs, mountPath: string): Promise<void> {
  const [told, shown] = [await remote.statistics(), await statfs(mountPath)];
  for (const usedBytes of [(told.blocks - told.blocksFree) * told.blockSizeBytes, (shown.blocks - shown.bfree) * shown.bsize])
    expect(usedBytes / large.length).toSatisfy((count: number) => count >= 3 && count < 4);
  expect(shown.blocks * shown.bsize).toBeLessThan(2 ** 30);
}

/** The volume "disk" exists. */
async function useGateways(server: string, env: NodeJS.ProcessEnv, directory: string): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const start = async (...words: string[]): Promise<Service> => {
    const port = await freePort();
    const line = programArguments(["gateway", ...words, "--server", server, "--listen", `127.0.0.1:${port}`]);
    return stack.adopt(new Service([process.execPath, ...line], env, port), async (one) => void (await one.stop("SIGKILL"))).start();
  };
  const [nfs, nbd] = await Promise.all([start("nfs", "--squash", "none"), start("nbd")]);
  using client = await RawClient.connect(nfs);
  const top = await client.mount("/cfs");
  expect(await client.status("LOOKUP", top, "b")).toBe("NOENT");
  await client.write(await client.create(await client.lookup(top, ".."), "by-nfs"), 0, "text", 2);
  expect(await readFile(join(directory, "by-nfs"), "utf8")).toBe("text");
  const disk = ["-f", "raw", "-c", "write -P 7 0 4k", "-c", "read -P 7 0 4k", `nbd://127.0.0.1:${nbd.port}/disk`];
  expect(await run("qemu-io", disk, { timeoutMs: 60_000 })).toMatchObject({ code: 0 });
  expect(await Promise.all([nfs.stop(), nbd.stop()])).toEqual([0, 0]);
}

async function useMount(path: string): Promise<void> {
  expect((await readdir(path)).sort()).toEqual(["large", "old"]);
  await mkdir(join(path, "new/deep"), { recursive: true });
  await writeFile(join(path, "new/deep/file"), large);
  await rename(join(path, "new/deep"), join(path, "old/deep"));
  await symlink("old/deep/file", join(path, "link"));
  await using directory = await open(path);
  await directory.sync();
  // The lock is asked for while the new file is on its way to its server.
  expect(await run("flock", [join(path, "old/locked"), "true"], { timeoutMs: 60_000 })).toMatchObject({ code: 0 });
  expect(large.equals(await readFile(join(path, "link")))).toBe(true);
  expect((await stat(join(path, ".snapshots/all/large"))).size).toBe(large.length);
}

async function useQuota(path: string, cfs: (line: string) => Promise<string>): Promise<void> {
  const { blocks, bavail, bsize } = await statfs(path);
  expect(blocks * bsize).toBe(16 << 20);
  expect(await cfs(`quota ${path}`)).toContain("16.0 MiB");
  await writeFile(join(path, "fits"), Buffer.alloc(bavail * bsize, 1), { flush: true });
  await expect(writeFile(join(path, "more"), large)).rejects.toMatchObject({ errno: -errnoByCode.QUOTA });
  expect(await cfs(`clone ${path}/large ${path}/no-room`)).toContain("QUOTA");
  for (const one of ["fits", "more", "no-room"]) await rm(join(path, one), { force: true });
}

async function expectNoWrongPlace(whole: string, team: string, cfs: (line: string) => Promise<string>): Promise<void> {
  const bound = `${team}-bound`;
  await using top = await open(whole);
  await using stack = new AsyncDisposableStack();
  await mkdir(bound);
  expect(await run("mount", ["--bind", join(team, "old"), bound], { timeoutMs: 60_000 })).toMatchObject({ code: 0 });
  stack.defer(async () => void (await run("umount", ["--lazy", bound], { timeoutMs: 60_000 })));
  expect(await cfs(`policy show ${bound} --json`)).toContain('"/a/old"');
  await rename(join(whole, "a"), join(whole, "moved"));
  await mkdir(join(whole, "a/old"), { recursive: true });
  await top.sync();
  for (const path of [team, bound]) expect(await cfs(`policy set ${path} retention=1h`)).toContain("was moved");
  expect(await cfs(`quota ${team}`)).toContain("9.00 MiB");
  await rename(join(whole, "a"), join(whole, "other"));
  await rename(join(whole, "moved"), join(whole, "a"));
  await top.sync();
}

/** Only a cluster with certificates has an audit log. */
async function expectLocksAudited(
  admin: (line: string) => Promise<string>,
  connect: () => Promise<ConnectedVfs>,
  ino: InodeNumber,
): Promise<void> {
  const program = await connect();
  try {
    await retainUntil(program.vfs, ino, 4_000_000_000, { ...caller, groups: [] });
  } finally {
    await program.close();
  }
  for (const words of ["set /b/large --for 1d", "hold /b/large", "set --snapshot all --for 1d"]) await admin(`retention ${words}`);
  await admin("snapshot delete all");
  await expect
    .poll(() => admin("audit"), { interval: 500, timeout: 60_000 })
    .toMatch(/client .* set retention .*\/b\/large.*4000000000000.* ok/);
  const lines = await admin("audit");
  expect(lines).toMatch(/set retention .*\/b\/large.* a date can only grow/);
  expect(lines).toMatch(/set legal hold .*\/b\/large.* ok/);
  expect(lines).toMatch(/set retention .*"all".* ok/);
  expect(lines).toMatch(/delete snapshot .* is locked/);
}

test.skipIf(why !== null)("a tenant reaches its directory only, until it is removed", { timeout: 420_000 }, () =>
  withNodes({ nodes: 0 }, async (cluster) => {
    const { base } = cluster;
    const node = new TestNode(base, 1, await freePort(), 1);
    const [whole, team, teamHome] = [join(base, "whole"), join(base, "team"), join(base, "home")];
    const cfs = async (line: string, home = base): Promise<string> => {
      const env = { ...cluster.environment, HOME: home };
      const { stdout, stderr } = await run(process.execPath, programArguments(line.split(" ")), { env, timeoutMs: 60_000 });
      return stdout + stderr;
    };
    const admin = (line: string, home = base): Promise<string> => cfs(`admin ${line} --server ${node.address}`, home);
    const json = async <Reply>(line: string): Promise<Reply> => JSON.parse(await admin(`${line} --json`)) as Reply;
    const connect = (home: string, isReadOnly = true) =>
      connectGateway(silentLogger, { server: addressOf(node.address), home, name: "test", settings: { isReadOnly } });
    await using stack = new AsyncDisposableStack();
    cluster.nodes.push(node);
    await Promise.all([whole, team, teamHome].map((path) => mkdir(path)));
    await node.start(["init", "--shards", "3"], { ...cluster.environment, HOME: base });
    for (const number of isLong ? [2, 3] : []) {
      const other = new TestNode(base, number, await freePort(), 1);
      cluster.nodes.push(other);
      const joining = await json<{ token: string }>("token create --node");
      await other.start(["join", "--token", joining.token], { ...cluster.environment, HOME: base });
    }
    for (const { logPath } of cluster.nodes)
      await expect.poll(() => readFile(logPath, "utf8"), { timeout: 120_000 }).toContain("this node serves");
    for (const path of [whole, team]) stack.defer(() => cfs(`umount --lazy ${path}`).then(() => undefined));
    expect(await cfs(`mount --server ${node.address} ${whole}`)).toContain("is mounted");
    for (const one of ["a", "b"]) {
      await mkdir(join(whole, one, "old"), { recursive: true });
      await writeFile(join(whole, one, "large"), large);
    }

    await writeFile(join(whole, "b/old/more"), randomBytes(8 << 20));
    await json("quota set --path / --bytes 1G");
    const { tenant } = await json<{ tenant: Tenant }>("tenant create a --path /a --weight 200");
    expect(await admin("tenant create inner --path /a/old")).toContain("tenant a");
    expect(await json("tenant set a --latency 20s")).toMatchObject({ tenant: { limits: { weight: 200, latencyMs: 20_000 } } });
    await json("snapshot create / --name all");
    const { token, grants } = await json<{ token: string; grants: string[] }>("token create --client --tenant a --grant root");
    expect(grants).toEqual(["root", `tenant:${tenant.id}`]);
    expect(await cfs(`mount --token ${token} --subdir /a ${team}`, teamHome)).toContain("is mounted");
    await useMount(team);
    await cfs(`clone ${team}/large ${team}/copy`, teamHome);
    expect((await stat(join(whole, "a/copy"))).size).toBe(large.length);

    await cfs(`volume create disk --size 1M --server ${node.address}`, teamHome);
    expect(await readdir(join(whole, "a/.volumes"))).toContain("records");
    expect(await admin("status", teamHome)).toContain("belongs to a tenant");
    await useGateways(node.address, { ...cluster.environment, HOME: teamHome, XDG_STATE_HOME: "" }, join(whole, "a"));
    await json("quota set --path /a --bytes 16M");
    await useQuota(team, (line) => cfs(line, teamHome));
    expect(await admin("quota remove --path /a", teamHome)).toContain("belongs to a tenant");
    await json("quota remove --path /a");

    const operator = await connect(base);
    stack.defer(() => operator.close());
    const at = (path: string): Promise<InodeNumber> => find(operator, path);
    const inodes = { own: await at("a"), ownFile: await at("a/large"), other: await at("b"), otherFile: await at("b/large") };
    const client = await connect(teamHome);
    try {
      await expectRequestsRefused(client, inodes);
      await expectOwnFigures(client, team);
      await expectNoDelay(client, inodes, join(whole, "b"));
      await expectCommandsRefused(client, inodes);
    } finally {
      await client.close();
    }
    expect((await readdir(join(whole, "b"))).sort()).toEqual(["large", "older"]);
    expect(large.equals(await readFile(join(whole, "b/large")))).toBe(true);

    await expectLocksAudited(admin, () => connect(base, false), inodes.otherFile);

    // Only now, because a limited tenant gets no read plans at all.
    await json("tenant set a --rate 1M");
    const use = async () => (await json<RateListReply>("rate list")).rates.find(({ kind }) => kind === "tenant");
    await expect.poll(async () => (await use())?.totalBytes, { interval: 500 }).toBeGreaterThanOrEqual(large.length);
    expect(await use()).toMatchObject({ name: "a", limitBytesPerSec: 1 << 20 });

    expect(await admin("status")).toContain("tenant a has no quota");
    await json("quota set --path /a --bytes 3M");
    await expect.poll(() => admin("status"), { timeout: 60_000 }).toMatch(/tenant a uses \d+ % of its quota/);

    expect(await admin("client list")).toContain("root,tenant:a ");
    expect(await cfs(`status --server ${node.address}`, teamHome)).toContain(`server ${node.address}  not visible`);
    // A path in the mount of a tenant means the same with --subdir and without it.
    expect(await admin(`retention show ${team}/large`)).toMatch(/^\/a\/large is not locked/);
    await cfs(`umount ${team}`);
    expect(await cfs(`mount --server ${node.address} ${team}`, teamHome)).toContain("is mounted");
    expect(await json(`quota set --path ${team} --bytes 9M`)).toMatchObject({ quota: { path: "/a" } });
    await expectNoWrongPlace(whole, team, cfs);

    await json("tenant remove a");
    expect(await json("tenant create a --path /a")).toMatchObject({ tenant: { machineCount: 0 } });
    expect(await admin("status", teamHome)).toContain("revoked");
    expect(await admin("client list")).not.toContain(team);
  }),
);
