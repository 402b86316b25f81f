/** The kernel reads files that cannot change from the cache. Needs root and Linux 6.9. */
import { truncateSync } from "node:fs";
import { join } from "node:path";
import { Cluster } from "@cfs/testkit";
import { afterAll, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { Python } from "../mounts/python.ts";
import { whySkipped } from "../settings.ts";
import { CachedMount, filesOf, mib, writeSet } from "./checked-reads.ts";
import type { Digests } from "./checked-reads.ts";

describe.skipIf(whySkipped("passthrough") !== null)("passthrough", () => {
  let cluster: Cluster;
  let cached: CachedMount;
  let python: Python;
  let digests: Digests;
  const admin = (line: string) => cluster.cfsMust(["admin", ...line.split(" "), "--server", cluster.address]);

  /** Opens the file, leaves it open, and checks its bytes. True if the mount has seen no read. */
  async function passes(path: string) {
    const before = await cached.status();
    await python.must(`fd = os.open('${path}', 0); fds.append(fd); os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)`);
    await python.must(`assert hashlib.sha1(os.read(fd, 16 << 20)).hexdigest() == '${digests[path.slice(-2)]}'`);
    const after = await cached.status();
    return after.hitCount + after.missCount === before.hitCount + before.missCount;
  }
  const closeAll = () => python.must("while fds: os.close(fds.pop())");
  /** An open does not wait for a check that takes long. */
  const untilItPasses = (path: string) => expect.poll(() => closeAll().then(() => passes(path))).toBe(true);

  beforeAll(async () => {
    cluster = await Cluster.start({ drives: 1 });
    cached = await CachedMount.open(cluster, join(cluster.base, "cache"), undefined, "--cache-passthrough");
    digests = await writeSet(join(cached.mount.path, "set"), [5 * mib + 1, 6 * mib, 7 * mib]);
    await admin("snapshot create /set --name one");
    await cached.fill("set", digests);
    python = new Python(join(cached.mount.path, "set"), cluster.environment);
    await python.must("import hashlib, mmap; fds = []");
  });
  beforeEach(async ({ skip }) => {
    const { whyNoPassthrough } = await cached.status();
    skip(whyNoPassthrough.includes("Linux 6.9"), whyNoPassthrough);
    await closeAll();
  });
  afterAll(() => cluster.destroy());

  test("serves a snapshot, also to maps and through the kill of a worker, and stores nothing twice", async () => {
    expect(await passes("f0")).toBe(false);
    await untilItPasses(".snapshots/one/f0");
    process.kill(cached.mount.workerPid, "SIGKILL");
    await python.must("fds.append(os.open('.snapshots/one/f0', 0))");
    expect(await passes(".snapshots/one/f0")).toBe(true);
    await python.must(`assert hashlib.sha1(mmap.mmap(fd, 0, prot=mmap.PROT_READ)).hexdigest() == '${digests["f0"]}'`);
    expect(await cached.fetchedFor("set", digests)).toBe(0);
    expect(Number.parseInt((await cluster.run("du", ["-sB1", join(cluster.base, "cache")])).stdout)).toBeLessThan(22 * mib);
  });

  test("gives a new descriptor nothing of a backing file that was cut", async () => {
    await untilItPasses(".snapshots/one/f2");
    truncateSync(filesOf(join(cluster.base, "cache")).find(({ sizeBytes }) => sizeBytes === 7 * mib)?.path ?? "", mib);
    for (let count = 0; count < 2; count++) expect(await passes(".snapshots/one/f2")).toBe(false);
    await untilItPasses(".snapshots/one/f2");
  });

  test("serves a long retention once older descriptors are closed, but no hold and no short one", async () => {
    const dateIn = (days: number) => new Date(Date.now() + days * 86_400_000).toISOString().slice(0, 10);
    await admin("retention hold /set/f1");
    await admin(`retention set /set/f1 --until ${dateIn(20)}`);
    expect(await passes("f1")).toBe(false);
    await admin(`retention set /set/f1 --until ${dateIn(40)}`);
    expect(await passes("f1")).toBe(false);
    await untilItPasses("f1");
    expect(await python.run("os.open('f1', os.O_RDWR)")).toBe("EPERM");
  });

  test.for([
    [[], "no --cache-passthrough"],
    [["--cache-passthrough", "--cache-mode", "none"], "--cache-mode none"],
  ] as const)("is off with %j, and the status says so", async ([flags, why]) => {
    await using other = await CachedMount.open(cluster, join(cluster.base, "cache"), "256M", ...flags);
    await other.fill("set/.snapshots/one", digests);
    expect(await other.status()).toMatchObject({ passthroughOpenCount: 0, whyNoPassthrough: `the mount has ${why}` });
  });
});
