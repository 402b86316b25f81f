/** Needs root and FUSE. The library on a real server with certificates, beside a mount. */
import { randomBytes } from "node:crypto";
import local from "node:fs/promises";
import { join } from "node:path";
import { pipeline } from "node:stream/promises";
import { connect } from "@cfs/library";
import type { ConnectOptions, FileSystem } from "@cfs/library";
import { freePort } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { patiently, Site } from "../nfs/site.ts";
import type { Service } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";

const large = randomBytes((5 << 20) + 17);
const codeOf = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => "ok",
    (reason: unknown) => (reason as NodeJS.ErrnoException).code,
  );

describe.skipIf(whySkipped("the library") !== null)("the library", () => {
  let site: Site, service: Service, fs: FileSystem, mount: string, server: string, serverFlags: string[];
  const open = (options: ConnectOptions = {}): Promise<FileSystem> => connect({ server, home: site.base, ...options });
  const admin = (line: string): Promise<string> => site.cfs("admin", ...line.split(" "), "--server", server, "--json");
  const newToken = async (flags = ""): Promise<string> =>
    (JSON.parse(await admin(`token create --client${flags}`)) as { token: string }).token;

  beforeAll(async () => {
    site = new Site();
    const port = await freePort();
    [server, mount] = [`127.0.0.1:${port}`, site.directory("mnt")];
    serverFlags = ["--data", site.directory("drive"), "--listen", server, "--json"];
    service = await site.start(["server", "init", "--shards", "3", ...serverFlags], port);
    await vi.waitUntil(() => service.log.includes("this node serves"), patiently);
    await site.cfs("mount", "--server", server, mount);
    fs = await open();
  });

  afterAll(async () => {
    await using _site = site;
    await fs.close();
    await site.cfs("umount", mount);
  });

  test("each side sees the last change of the other, without a sync", async () => {
    for (const size of [10, large.length, 5000]) {
      await fs.writeFile("/seen", large.subarray(0, size));
      expect((await local.readFile(`${mount}/seen`)).equals(large.subarray(0, size))).toBe(true);
      await local.writeFile(`${mount}/seen`, large.subarray(1, size));
      expect((await fs.readFile("/seen")).equals(large.subarray(1, size))).toBe(true);
    }
    const { ino, mode, size, blocks, mtimeNs } = await local.stat(`${mount}/seen`, { bigint: true });
    expect(await fs.stat("/seen", { bigint: true })).toMatchObject({ ino, mode, size, blocks, mtimeNs });
    await using file = await fs.open("/seen");
    await local.unlink(`${mount}/seen`);
    expect([await codeOf(fs.stat("/seen")), (await file.readFile()).length, (await file.stat()).nlink]).toEqual(["ENOENT", 4999, 0]);
  });

  test("appends of both sides lose nothing, and a replaced file is always whole", async () => {
    const lines = Array.from({ length: 40 }, (_, index) => `line ${index}\n`);
    await Promise.all(lines.map((line, index) => (index % 2 === 0 ? fs.appendFile("/log", line) : local.appendFile(`${mount}/log`, line))));
    expect((await fs.readFile("/log", "utf8")).split(/(?<=\n)/).toSorted()).toEqual(lines.toSorted());
    const replace = (round: number): Promise<void> =>
      local.writeFile(`${mount}/new`, Buffer.alloc(9000 + round, round)).then(() => local.rename(`${mount}/new`, `${mount}/log`));
    await replace(0);
    for (let round = 1; round < 15; round++) {
      const replaced = replace(round);
      for (let seen = -1; seen !== round;) {
        const bytes = await fs.readFile("/log");
        seen = bytes.length - 9000;
        expect(bytes.equals(Buffer.alloc(bytes.length, seen))).toBe(true);
      }
      await replaced;
    }
  });

  test("snapshots, clones and copies keep old bytes", async () => {
    await fs.mkdir("/é/sub", { recursive: true });
    await fs.writeFile("/é/sub/file", large);
    expect(await fs.createSnapshot("/é", "one")).toMatchObject({ name: "one", path: "/é" });
    await fs.writeFile("/é/sub/file", "new");
    const old = "/é/.snapshots/one/sub";
    expect(await fs.clone(old, "/clone")).toMatchObject({ problemCount: 0, clonedBytes: large.length });
    for (const name of ["x", "y", "z"]) await fs.mkdir(name).then(() => fs.copyFile(`${old}/file`, `${name}/copy`));
    await pipeline(fs.createReadStream(`${old}/../sub/file`), fs.createWriteStream("/streamed", { flush: true }));
    for (const path of ["clone/file", "x/copy", "y/copy", "z/copy", "streamed"])
      expect((await local.readFile(join(mount, path))).equals(large), path).toBe(true);
    expect(await Array.fromAsync(fs.list(old))).toMatchObject([{ name: "file", stats: { size: large.length } }]);
    expect((await fs.readFile(`${old}/file`)).equals(large)).toBe(true);
    await using reader = await open({ readOnly: true });
    const changes = [
      fs.writeFile(`${old}/file`, ""),
      fs.rm(old, { recursive: true }),
      reader.writeFile("/no", ""),
      reader.clone("/x", "/no"),
      reader.deleteSnapshot("one"),
    ];
    expect(new Set(await Promise.all(changes.map(codeOf)))).toEqual(new Set(["EROFS"]));
    await fs.deleteSnapshot("one");
    expect(await fs.listSnapshots()).toEqual([]);
  });

  test("the feed has the changes of a mount, goes on behind a position, and ends with its connection", async () => {
    await fs.mkdir("/inbox");
    await using watcher = await open();
    const changes = await watcher.changes("/inbox");
    for (const name of ["outside", "inbox/a", "inbox/b"]) await local.mkdir(join(mount, name));
    const events = changes[Symbol.asyncIterator]();
    expect((await events.next()).value).toMatchObject({ kind: "created", path: "/inbox/a" });
    const since = changes.position;
    await events.next();
    expect(await Array.fromAsync(await fs.changes("/inbox", { since, follow: false }))).toMatchObject([{ path: "/inbox/b" }]);
    const waiting = events.next();
    await watcher.close();
    expect([(await waiting).done, await codeOf(fs.changes("/typo")), await codeOf(watcher.stat("/"))]).toEqual([true, "ENOENT", "EBADF"]);
  });

  test("the disk cache outlives its connection, and never gives old bytes", async () => {
    const cache = { directory: join(site.base, "cache"), sizeBytes: 256 << 20 };
    await fs.writeFile("/cached", randomBytes(4 << 20), { flush: true });
    for (const fetchedBytes of [4 << 20, 0]) {
      await using cached = await open({ cache });
      expect(await cached.warmup("/cached")).toMatchObject({ fileCount: 1, fetchedBytes });
    }
    await using cached = await open({ cache });
    expect((await cached.readFile("/cached")).equals(await fs.readFile("/cached"))).toBe(true);
    await local.writeFile(`${mount}/cached`, large, { flag: "r+" });
    expect((await cached.readFile("/cached")).equals(large)).toBe(true);
    await expect(fs.warmup("/")).rejects.toThrow("connect with the option cache");
  });

  test("a token gives its own rights at each start, and not those of the administrator in its home", async () => {
    await fs.writeFile("/secret", "x", { mode: 0o600 });
    const token = await newToken();
    const use = async (): Promise<void> => {
      await using plain = await connect({ token, home: site.base });
      const calls = [plain.stat("/secret"), plain.readFile("/secret"), plain.mkdir("/mine"), plain.createSnapshot("/", "no")];
      expect(await Promise.all(calls.map(codeOf))).toEqual(["ok", "EACCES", "EACCES", "EPERM"]);
    };
    await Promise.all([use(), use()]);
    await use();
    await expect(connect({ token, home: site.directory("other") })).rejects.toMatchObject({
      code: expect.stringMatching(/^EKEY/) as unknown,
      syscall: "connect",
    });
  });

  test("a tenant has its directory as the root, and its quota", async () => {
    await fs.mkdir("/team/data", { recursive: true });
    await fs.sync();
    await admin("tenant create team --path /team");
    await admin("quota set --path /team --bytes 8M");
    await using team = await open({ token: await newToken(" --tenant team --grant root") });
    await team.symlink("/../..", "/data/up");
    expect([await team.readdir("/.."), await team.readdir("/data/up/..")]).toEqual([["data"], ["data"]]);
    await team.clone("/data", "/copy");
    expect([await codeOf(team.createSnapshot("/copy", "own")), await codeOf(team.changes("/"))]).toEqual(["EPERM", "EPERM"]);
    expect(await codeOf(team.writeFile("/big", [large, large, large], { flush: true }))).toBe("EDQUOT");
    const { blocks, bsize } = await team.statfs("/");
    expect(blocks * bsize).toBe(8 << 20);
  });

  test("a killed server is a pause", async () => {
    await using file = await fs.open("/through", "w");
    await file.write(large);
    await service.stop("SIGKILL");
    const written = file.write(large).then(() => file.sync());
    service = await site.start(["server", "start", ...serverFlags], service.port);
    await written;
    expect((await local.readFile(`${mount}/through`)).equals(Buffer.concat([large, large]))).toBe(true);
  });
});
