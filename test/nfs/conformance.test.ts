/** One suite for every kind of share, and every combination of stores. Needs root and libnfs. */
import { spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { chmodSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { programs } from "@cfs/nfs/testing";
import { S3Server } from "@cfs/object-store/testing";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { isLong, whySkipped } from "../settings.ts";
import { behindAttributes, encode, RawClient, readAttributes, withMode, withSize } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";
import { libnfsLoad, patiently, Site } from "./site.ts";
import type { Service } from "./site.ts";

const pairs = ["memory", "disk", "cluster"].flatMap((metadata) =>
  ["memory", "disk", "s3", "cluster"].map((content) => `${metadata}-${content}`),
);
const all = ["directory", ...pairs];
const durable = all.filter((share) => !share.includes("memory"));
const temporary = all.filter((share) => share.includes("memory"));
const large = "l".repeat(9000);
const isSkipped = whySkipped("NFS") !== null;
const owner = new AsyncDisposableStack();
const site = owner.use(new Site());
let gateway: Service;
let server: Service;
let s3: S3Server;
let root: RawClient;
let user: RawClient;

beforeAll(async () => {
  if (isSkipped) return;
  [s3, server] = await Promise.all([S3Server.start(), site.server()]);
  Object.assign(site.env, owner.use(s3).env);
  const directory = site.directory("files");
  chmodSync(directory, 0o777);
  gateway = await site.gateway({
    stores: {
      memory: { type: "memory" },
      disk: { type: "disk", path: "store" },
      s3: s3Store(),
      cluster: { type: "cluster", server: `127.0.0.1:${server.port}` },
    },
    shares: all.map((name) => ({
      name,
      squash: "none",
      ...(name === "directory" ? { directory } : { metadata: name.split("-")[0], content: name.split("-")[1] }),
    })),
  });
  [root, user] = [owner.use(await RawClient.connect(gateway)), owner.use(await RawClient.connect(gateway, 1000))];
});
afterAll(() => owner.disposeAsync());

function s3Store(): object {
  return { type: "s3", url: `s3://${s3.bucket}/nfs`, endpoint: s3.endpoint };
}

async function fresh(share: string): Promise<string> {
  return root.mkdir(await root.mount(share), randomBytes(6).toString("hex"));
}

test.skipIf(isSkipped).each(all)("%s: a file has what random writes and truncations leave", async (share) => {
  const file = await user.create(await fresh(share), "file");
  const model = Buffer.alloc(3 << 20);
  let size = 0;
  for (let step = 0; step < 24; step++) {
    const [offset, data] = [
      step < 3 ? step * 900 : (step * 7_654_321) % (2 << 20),
      randomBytes([100, 3001, 70_001, 300_000][step % 4] ?? 0),
    ];
    await user.write(file, offset, data.toString("latin1"), step % 5 === 4 ? 2 : 0);
    size = Math.max(size, offset + data.copy(model, offset));
    if (step % 7 !== 6) continue;
    size = offset + 17;
    model.fill(0, size);
    await user.call("SETATTR", file, ...withSize(BigInt(size)), 0);
  }
  expect(Buffer.from(await user.read(file), "latin1").equals(model.subarray(0, size))).toBe(true);
  expect(await user.write(file, 0, "x")).toBe(await user.commit(file));
});

test.skipIf(isSkipped).each(all)("%s: errors are exact", async (share) => {
  const top = await fresh(share);
  const [file, sub, gone] = [await root.create(top, "file", 0o600), await root.mkdir(top, "sub", 0o700), await root.create(top, "gone")];
  const link = await root.make("SYMLINK", sub, "link", ...withMode(0), "/etc");
  await root.call("REMOVE", top, "gone");
  await root.create(top, "successor");
  const other = await root.mount(share === "directory" ? "disk-disk" : "directory");
  const cases: [string, RawClient, string, ...Field[]][] = [
    ["NOENT", root, "LOOKUP", top, "gone"],
    ["STALE", root, "GETATTR", gone],
    ["STALE", root, "GETATTR", top.slice(0, 16) + file.slice(16)],
    ["BADHANDLE", root, "GETATTR", "short"],
    ["NOTDIR", root, "LOOKUP", link, "passwd"],
    ["ACCES", root, "LOOKUP", top, "sub/link"],
    ["NAMETOOLONG", root, "LOOKUP", top, "x".repeat(256)],
    ["EXIST", root, "CREATE", top, "file", 1, ...withMode(0)],
    ["EXIST", root, "CREATE", sub, "link", 0, ...withSize(0n)],
    ["EXIST", root, "MKDIR", top, "..", ...withMode(0)],
    ["NOTEMPTY", root, "RMDIR", top, "sub"],
    ["NOTDIR", root, "RMDIR", top, "file"],
    ["ISDIR", root, "REMOVE", top, "sub"],
    ["ISDIR", root, "READ", sub, 0n, 1],
    ["INVAL", root, "READ", link, 0n, 1],
    ["INVAL", root, "READLINK", file],
    ["INVAL", root, "RENAME", top, "sub", sub, "self"],
    ["XDEV", root, "RENAME", top, "file", other, "file"],
    ["XDEV", root, "LINK", file, other, "file"],
    ["FBIG", root, "WRITE", file, 2n ** 63n, 1, 0, "x"],
    ["NOT_SYNC", root, "SETATTR", file, ...withMode(0), 1, 1n],
    ["TOOSMALL", root, "READDIR", top, 0n, 0n, 20],
    ["BADTYPE", root, "MKNOD", top, "node", 1],
    ["ACCES", user, "READ", file, 0n, 1],
    ["ACCES", user, "WRITE", file, 0n, 1, 0, "x"],
    ["ACCES", user, "SETATTR", file, ...withSize(0n), 0],
    ["ACCES", user, "CREATE", top, "file", 0, ...withSize(0n)],
    ["ACCES", user, "LOOKUP", sub, "link"],
    ["ACCES", user, "READDIR", sub, 0n, 0n, 4096],
    ["ACCES", user, "REMOVE", sub, "link"],
    ["PERM", user, "SETATTR", file, ...withMode(0o777), 0],
    ["PERM", user, "MKNOD", top, "disk", 3, ...withMode(0o666), 8, 0],
  ];
  for (const [index, [status, client, ...call]] of cases.entries())
    expect(await client.status(...call), `${index} ${call[0]}`).toBe(status);
  for (const [handle, rights] of [
    [top, 0x1f],
    [file, 0],
  ] as const)
    expect(behindAttributes(await user.call("ACCESS", handle, 0x3f)).u32()).toBe(rights);
  expect(await root.mount(`${share}/../..`)).toBe(await root.mount(share));
});

test.skipIf(isSkipped).each(all)("%s: a repeated call takes effect once", async (share) => {
  const top = await fresh(share);
  expect(await user.make("CREATE", top, "only", 2, 77n)).toBe(await user.make("CREATE", top, "only", 2, 77n));
  expect(await user.status("CREATE", top, "only", 2, 78n)).toBe("EXIST");
  await user.call("REMOVE", top, "only");
  user.rpc.xid--;
  expect([await user.status("REMOVE", top, "only"), await user.status("REMOVE", top, "only")]).toEqual(["OK", "NOENT"]);
});

test.skipIf(isSkipped).each(all)("%s: a write reports the attributes before and after it", async (share) => {
  const file = await user.create(await fresh(share), "file", 0o4555);
  await user.write(file, 0, "abc");
  const { ctime } = await user.stat(file);
  const reply = await user.call("WRITE", file, 3n, 2, 0, "de");
  expect([reply.bool(), reply.u64(), reply.bigint(), reply.bigint(), reply.bool()]).toEqual([true, 3, ctime, ctime, true]);
  expect(readAttributes(reply)).toMatchObject({ size: 5, uid: 1000, gid: 1000, mode: 0o555 });
});

test.skipIf(isSkipped).each(all)("%s: of writes that wait together, only one reports the first size", async (share) => {
  // The permission of another user than the owner takes a wait.
  const file = await root.create(await fresh(share), "file", 0o666);
  const replies = await Promise.all(Array.from({ length: 16 }, () => user.call("WRITE", file, 0n, 1, 0, "x")));
  expect(replies.filter((reply) => reply.bool() && reply.u64() === 0).length).toBeLessThan(2);
});

test.skipIf(isSkipped).each(all)("%s: a listing shows each name once while names are removed", async (share) => {
  const top = await fresh(share);
  const names = Array.from({ length: 60 }, (_, index) => `\u00ff${index}`);
  await Promise.all(names.map((name) => user.create(top, name)));
  const seen: string[] = [];
  for await (const page of user.pages(top)) {
    seen.push(...page);
    await Promise.all(page.slice(3).map((name) => user.status("REMOVE", top, name)));
  }
  expect(seen.sort()).toEqual([".", "..", ...names].sort());
});

test.skipIf(isSkipped)("a store takes a file of several packs, and eight clients at once", async () => {
  const url = `nfs://127.0.0.1/disk-disk?nfsport=${gateway.port}&mountport=${gateway.port}`;
  for (const step of [
    ["write", "20"],
    ["read", "20"],
    ["create", "30", "8"],
  ])
    expect(await site.run(libnfsLoad(), url, ...step)).toMatchObject({ code: 0, stderr: "" });
});

describe.skipIf(isSkipped)("failures", () => {
  test("a COMMIT waits while S3 is away", async () => {
    const file = await root.create(await fresh("disk-s3"), "file");
    await s3.kill();
    const verifier = await root.write(file, 0, "s".repeat(9000));
    const committing = root.commit(file);
    const noticed = (async () => await expect.poll(() => gateway.log, patiently).toContain("clients wait"))();
    expect(await Promise.race([committing, noticed])).not.toBeTypeOf("bigint");
    await s3.restart();
    expect(await committing).toBe(verifier);
    expect(await root.read(file)).toBe("s".repeat(9000));
  });

  test("a stop refuses new connections, and answers the call that runs", async () => {
    const stores = { cluster: { type: "cluster", server: `127.0.0.1:${server.port}` } };
    const second = await site.gateway({ state: "stopping", stores, shares: [{ name: "a", metadata: "cluster", squash: "none" }] });
    using client = await RawClient.connect(second);
    const top = await client.mount("a");
    const connects = (): Promise<boolean> =>
      RawClient.connect(second).then(
        (other) => (other[Symbol.dispose](), true),
        () => false,
      );
    process.kill(server.pid, "SIGSTOP");
    const making = client.status("MKDIR", top, "last", ...withMode(0o755));
    // The reply to NULL proves that the call before it has begun.
    await client.rpc.call(programs.nfs, 3, 0, encode());
    const stopping = second.stop();
    try {
      await expect.poll(connects, patiently).toBe(false);
    } finally {
      process.kill(server.pid, "SIGCONT");
    }
    expect([await making, await stopping]).toEqual(["OK", 0]);
  });

  test("a handle works on another gateway, and a restart of the server changes no verifier", async () => {
    const stores = { cluster: { type: "cluster", server: `127.0.0.1:${server.port}` } };
    const second = await site.gateway({ state: "second", stores, shares: [{ name: "cluster-cluster", metadata: "cluster" }] });
    using other = await RawClient.connect(second);
    const file = await root.create(await fresh("cluster-cluster"), "file");
    expect(await other.read(file)).toBe("");
    const verifier = await root.write(file, 0, "news");
    expect(await other.read(file)).toBe("news");
    expect(await second.stop()).toBe(0);
    await server.crash();
    await root.write(file, 4, "paper");
    expect(await root.commit(file)).toBe(verifier);
  });

  test("a lost session changes the verifier, and its locks are lost", async () => {
    const file = await root.create(await fresh("cluster-cluster"), "file");
    // NLM TEST is 1, LOCK is 2 and UNLOCK is 4. The reply has an empty cookie and the status.
    const nlm = async (procedure: number, ...fields: Field[]): Promise<number> =>
      (await root.rpc.call(programs.nlm, 4, procedure, encode("", ...fields))).u64();
    expect(await nlm(2, 0, 1, "host", file, "", 1, 0n, 0n, 0, 1)).toBe(0);
    const verifier = await root.write(file, 0, "kept", 2);
    const admin = (...args: string[]): Promise<string> =>
      site.cfs("admin", "client", ...args, "--server", `127.0.0.1:${server.port}`, "--json");
    await admin("evict", /[0-9a-f]{32}/.exec(await admin("list"))?.[0] ?? "");
    await expect.poll(() => root.commit(file), patiently).not.toBe(verifier);
    expect(await nlm(1, 1, "host", file, "", 2, 0n, 0n)).toBe(0);
    await expect(root.write(file, 0, "late")).rejects.toThrow("IO");
    expect(await nlm(4, "host", file, "", 1, 0n, 0n)).toBe(0);
    expect(await root.read(file)).toBe("kept");
    for (const share of ["disk-cluster", "cluster-disk"]) await root.write(await root.create(await fresh(share), "file"), 0, large, 2);
  });

  test("one gateway at a time has a tree whose metadata alone is in the cluster", async () => {
    const stores = { cluster: { type: "cluster", server: `127.0.0.1:${server.port}` }, s3: s3Store() };
    const start = (state: string): Promise<Service> =>
      site.gateway({ state, stores, shares: [{ name: "passed", metadata: "cluster", content: "s3", squash: "none" }] });
    const first = await start("first");
    using before = await RawClient.connect(first);
    const file = await before.create(await before.mount("passed"), "file");
    await before.write(file, 0, large, 2);
    await expect(start("next")).rejects.toThrow("another gateway uses this tree");
    process.kill(first.pid, "SIGSTOP");
    const next = await start("next").finally(() => process.kill(first.pid, "SIGCONT"));
    using after = await RawClient.connect(next);
    expect(await after.read(file)).toBe(large);
    expect(await next.stop()).toBe(0);
    await expect.poll(() => first.log, patiently).toContain("another gateway uses this tree");
  });

  test("an orderly restart changes the verifier only of shares that lose their files", async () => {
    const files = await Promise.all(all.map(async (share) => root.create(await fresh(share), "file")));
    const verifiers = await Promise.all(files.map((file) => root.write(file, 0, large)));
    expect(await gateway.stop()).toBe(0);
    root = owner.use(await RawClient.connect(await gateway.start()));
    for (const [index, share] of all.entries()) {
      const file = durable.includes(share) ? (files[index] ?? "") : await root.create(await root.mount(share), "file");
      expect([share, (await root.commit(file)) === verifiers[index]]).toEqual([share, durable.includes(share)]);
      if (durable.includes(share)) expect(await root.read(file)).toBe(large);
    }
  });

  test("kill -9 in the middle of writes loses nothing committed, and no handle", { timeout: 900_000 }, async () => {
    const files = await Promise.all(durable.map(async (share) => root.create(await fresh(share), "file")));
    const verifiers = new Set(await Promise.all(files.map((file) => root.write(file, 0, "kept", 2))));
    const lost = await Promise.all(temporary.map(async (share) => root.create(await fresh(share), "file")));
    await Promise.all(lost.map((file) => root.write(file, 0, large, 2)));
    const leftovers = (): string[] =>
      readdirSync(join(site.base, "store/cfs-content"), { recursive: true, encoding: "utf8" }).filter((name) =>
        /^temporary.*\/.*-/.test(name),
      );
    await expect.poll(leftovers, patiently).not.toEqual([]);
    const url = (share: string): string => `nfs://127.0.0.1/${share}?nfsport=${gateway.port}&mountport=${gateway.port}`;
    for (let round = 0; round < (isLong ? 20 : 1); round++) {
      const writers = durable.map((share) => ({
        share,
        committed: 0,
        child: spawn(libnfsLoad(), [url(share), "log", "100000"], { env: site.env }),
      }));
      for (const writer of writers) createInterface(writer.child.stdout).on("line", (line) => (writer.committed = Number(line)));
      const ended = Promise.all(writers.map(({ child }) => once(child, "close")));
      await expect.poll(() => writers.every(({ committed }) => committed > 6), patiently).toBe(true);
      await gateway.stop("SIGKILL");
      for (const { child } of writers) child.kill("SIGKILL");
      await ended;
      await gateway.start();
      for (const { share, committed } of writers) await site.must(libnfsLoad(), url(share), "verify", String(committed));
      using client = await RawClient.connect(gateway);
      for (const file of files) expect([await client.read(file), verifiers.has(await client.commit(file))]).toEqual(["kept", false]);
      for (const file of lost) expect(await client.status("GETATTR", file)).toBe("STALE");
      expect(leftovers()).toEqual([]);
    }
    expect(await gateway.stop()).toBe(0);
  });
});
