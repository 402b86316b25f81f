/** What the comparison with `node:fs` cannot show. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { constants } from "node:fs";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { promisify } from "node:util";
import { CfsError, errnoByCode } from "@cfs/core";
import { MemoryServer } from "@cfs/testkit";
import { expect, test, vi } from "vitest";
import type { FileError, FileHandle, Outcome } from "./api.ts";
import { connect } from "./index.ts";
import { MemoryBed } from "./testing/memory-bed.ts";

const large = randomBytes((2 << 20) + 5);
const codeOf = (call: Promise<unknown>): Promise<string> =>
  call.then(
    () => "ok",
    (reason: unknown) => (reason as FileError).code,
  );
const textOf = (one: Outcome<Buffer>): string => (one.status === "fulfilled" ? one.value.toString() : one.reason.code);

test("an error has the fields and the text of node:fs", async () => {
  await using bed = new MemoryBed();
  const message = "ENOENT: no such file or directory, rename '/a' -> 'b'";
  await expect(bed.fs.rename("/a", "b")).rejects.toMatchObject({ message, errno: -2, syscall: "rename", path: "/a", dest: "b" });
});

test("each item of a batch has its own outcome, in the memory that the caller gives", async () => {
  await using bed = new MemoryBed();
  const [{ fs }, own, given] = [bed, Buffer.alloc(3), Buffer.alloc(8, ".")];
  await fs.writeFile("/a", "012345");
  await fs.symlink("/gone", "/link");
  const ranges = [{ position: 4, length: 9 }, { position: 9 }, { position: 1, buffer: own }, { position: -1 }];
  const outcomes = await fs.readFiles(["/a", "/link", "/", ...ranges.map((range) => ({ path: "a", ...range }))]);
  expect(outcomes.map(textOf)).toEqual(["012345", "ENOENT", "EISDIR", "45", "", "123", "ERR_OUT_OF_RANGE"]);
  await fs.readFiles(["/a"], { allocate: () => given });
  expect([own.toString(), given.toString()]).toEqual(["123", "012345.."]);
  expect(await fs.statFiles(["/a", "/link"])).toMatchObject([{ value: { size: 6 } }, { reason: { code: "ENOENT", path: "/link" } }]);
  expect(await fs.statFiles(["/link"], { follow: false })).toMatchObject([{ value: { size: 5 } }]);
  expect(await codeOf(fs.readFiles(["/a"], { signal: AbortSignal.abort() }))).toBe("ABORT_ERR");
});

test("streams, copies and large reads keep each byte", async () => {
  await using bed = new MemoryBed();
  const { fs } = bed;
  await pipeline([large.subarray(0, 7), large.subarray(7)], fs.createWriteStream("/a", { mode: 0o600 }));
  await fs.writeFile("/b", [large, "longer"]);
  for (const target of ["/a", "/b"]) await fs.copyFile("/a", target);
  expect(await fs.stat("/b")).toMatchObject({ size: large.length, mode: 0o100600 });
  expect(await codeOf(fs.copyFile("/a", "/b", constants.COPYFILE_EXCL))).toBe("EEXIST");
  expect((await buffer(fs.createReadStream("/b", { start: 3, end: 2 << 20 }))).equals(large.subarray(3, -4))).toBe(true);
  expect(await codeOf(buffer(fs.createReadStream("/none")))).toBe("ENOENT");
  const file = await fs.open("/a");
  const [{ bytesRead }] = await Promise.all([file.read(Buffer.alloc(12 << 20), { position: 1 }), file.close()]);
  expect([bytesRead, await codeOf(file.read())]).toEqual([large.length - 1, "EBADF"]);
});

test("listings have names of any bytes, and a recursive call follows no link", async () => {
  await using bed = new MemoryBed();
  const { fs } = bed;
  for (const path of ["/top/sub", "/kept/in"]) await fs.mkdir(path, { recursive: true });
  await fs.writeFile(Buffer.from("/top/sub/\xff", "latin1"), "abc");
  await fs.symlink("../kept", "/top/link");
  expect(await fs.readdir("/top", { recursive: true, encoding: "latin1" })).toEqual(["link", "sub", "sub/\xff"]);
  expect(await Array.fromAsync(fs.list("/top/sub", "buffer"))).toMatchObject([{ name: Buffer.of(255), stats: { size: 3 } }]);
  await fs.chmod("/top/sub", 0o744);
  expect(await codeOf(Array.fromAsync(bed.as(7).list("/top/sub")))).toBe("EACCES");
  for (const path of ["/top/link/", "/kept/in/..", "/kept/.", "/"]) await expect(fs.rm(path, { recursive: true })).rejects.toThrow(path);
  await fs.rm("/top", { recursive: true });
  expect(await fs.readdir("/", { recursive: true })).toEqual(["kept", "kept/in"]);
  expect(await Array.fromAsync(await fs.opendir("/kept"))).toMatchObject([{ name: "in", parentPath: "/kept" }]);
  expect((await fs.stat(await fs.mkdtemp("/t-"))).mode).toBe(0o40700);
});

test("links and capabilities have the guards of a kernel", async () => {
  await using bed = new MemoryBed();
  const { fs, vfs, calls } = bed;
  await fs.chmod("/", 0o1777);
  await fs.writeFile("/file", "x");
  await bed.as(7).symlink("file", "/link");
  const tries = [bed.as(7).stat("/link"), fs.stat("/link"), bed.as(7).link("/file", "/hard"), bed.as(7).access("/file", constants.W_OK)];
  expect(await Promise.all(tries.map(codeOf))).toEqual(["ok", "EACCES", "EPERM", "EACCES"]);
  const { ino } = (await calls.walk((walk) => walk.find("/file"))).attributes;
  for (const change of [() => fs.chown("/file", 7, 7), () => bed.as(7).truncate("/file")]) {
    await vfs.setXattr(ino, "security.capability", new Uint8Array(20), 0, false, calls.caller);
    await change();
    expect(await vfs.listXattr(ino, calls.caller)).toEqual([]);
  }
});

test("flush and O_SYNC report a write that the server rejects", async () => {
  const server = new MemoryServer();
  await using bed = new MemoryBed(server);
  server.refuse = ({ type }) => (type === "write" ? errnoByCode.NO_SPACE : 0);
  for (const flags of ["w", "as"]) {
    await using file = await bed.fs.open("/a", flags);
    expect(await codeOf(file.writeFile("x", { flush: flags === "w" }))).toBe("ENOSPC");
  }
  expect(await codeOf(bed.fs.sync())).toBe("ENOSPC");
});

test("a loop of cached calls lets the event loop run, and the end waits for a call", async () => {
  await using bed = new MemoryBed();
  await bed.fs.stat("/");
  const loop = { hasRun: false };
  setImmediate(() => (loop.hasRun = true));
  for (let count = 0; count < 100_000 && !loop.hasRun; count++) await bed.fs.stat("/");
  expect(loop.hasRun).toBe(true);
  const written = codeOf(bed.fs.writeFile("/a", "x", { flush: true }));
  await bed.calls.end();
  expect([bed.server.inodeCount, await written, await codeOf(bed.fs.stat("/"))]).toEqual([2, "ok", "EBADF"]);
});

test("a wrong argument fails with a code, and harms nothing", async () => {
  await using bed = new MemoryBed();
  const { fs } = bed;
  await fs.writeFile("/kept", "old");
  await using file = await fs.open("/other", "w+");
  for (const wrong of [Number.NaN, Infinity, 2 ** 64, "a\0", Symbol.iterator, true] as never[]) {
    const calls = [
      fs.stat(wrong),
      fs.symlink(wrong, "/link"),
      fs.open("/kept", wrong),
      fs.writeFile("/kept", "", wrong),
      fs.writeFile("/kept", 5 as never),
      fs.chmod("/kept", wrong),
      fs.chown("/kept", wrong, 0),
      fs.utimes("/kept", wrong, 0),
      fs.truncate("/kept", wrong),
      fs.readFiles(wrong),
      file.write(large, 0, 1, wrong),
      file.read(Buffer.alloc(1), 0, wrong),
    ];
    for (const code of await Promise.all(calls.map(codeOf))) expect(code).toMatch(/^ERR_(?:INVALID_ARG|OUT_OF)/);
  }
  const far = [file.write(large, 0, 9, Number.MAX_SAFE_INTEGER), fs.stat("a/".repeat(2048)), fs.mkdir("n".repeat(256))];
  expect(await Promise.all(far.map(codeOf))).toEqual(["EFBIG", "ENAMETOOLONG", "ENAMETOOLONG"]);
  expect(await fs.readFile("/kept", "utf8")).toBe("old");
  // No case can reach a server: this is no address.
  const server = ":no port";
  const connects = [{ server }, { server, readonly: true }, { server, token: "" }].map((options) => codeOf(connect(options)));
  expect(await Promise.all(connects)).toEqual(["EINVAL", "ERR_INVALID_ARG_VALUE", "ERR_INVALID_ARG_VALUE"]);
});

test("a URL is no path, but a link may hold one", async () => {
  await using bed = new MemoryBed();
  const [{ fs }, url] = [bed, "cfs://node1:9400/a"];
  const calls = [fs.mkdir(url, { recursive: true }), fs.rm(url, { recursive: true, force: true }), fs.rename("/a", url)];
  expect(await Promise.all(calls.map(codeOf))).toEqual(calls.map(() => "ERR_INVALID_ARG_VALUE"));
  await fs.symlink(url, "/link");
  expect(await fs.readdir("/")).toEqual(["link"]);
});

test("opendir has the options and the callbacks of node:fs", async () => {
  await using bed = new MemoryBed();
  const { fs } = bed;
  await fs.mkdir("/top/ü/deep", { recursive: true });
  await fs.symlink("/top", "/top/ü/link");
  const all = await Array.fromAsync(await fs.opendir("/top", { recursive: true }), ({ parentPath, name }) => `${parentPath} ${name}`);
  expect(all.sort()).toEqual(["/top ü", "/top/ü deep", "/top/ü link"]);
  expect(await Array.fromAsync(await fs.opendir("/top", "buffer"))).toMatchObject([{ name: Buffer.from("ü") }]);
  await using directory = await fs.opendir("/top", { encoding: "hex", recursive: true });
  expect(await promisify(directory.read.bind(directory) as unknown as (done: () => void) => void)()).toMatchObject({ name: "c3bc" });
  expect(await directory.read()).toMatchObject({ parentPath: "/top/ü" });
  expect(await codeOf(fs.opendir("/top", { bufferSize: 0 }))).toBe("ERR_OUT_OF_RANGE");
});

test("each other option of node:fs has its effect, or is refused", async () => {
  await using bed = new MemoryBed();
  const { fs } = bed;
  const made = await fs.mkdtemp(Uint8Array.of(0x2f, 0xff), "buffer");
  expect(await fs.readdir("/", "buffer")).toEqual([Buffer.concat([Buffer.of(0xff), made.subarray(2)])]);
  expect((await fs.statfs("/", { bigint: true })).bsize).toBeTypeOf("bigint");
  await fs.mkdir("/a/b", { recursive: true });
  expect(await fs.readdir("/", { recursive: 1 as never })).toContain("a/b");
  const refused = [Reflect.apply(fs.rmdir, fs, ["/a", { recursive: true }]), Array.fromAsync(fs.list("/", { recursive: true } as never))];
  expect(await Promise.all(refused.map(codeOf))).toEqual(refused.map(() => "ERR_INVALID_ARG_VALUE"));
  expect(() => fs.createWriteStream("/file", { fd: 1 } as never)).toThrow('"fd" must be left out');

  expect(await fs.stat("/none", { throwIfNoEntry: false } as never)).toBeUndefined();
  expect(await codeOf(fs.stat("/a", { signal: AbortSignal.abort() } as never))).toBe("ABORT_ERR");
  await fs.writeFile("/file", "abc");
  const own = Buffer.alloc(4, ".");
  expect([String(await fs.readFile("/file", { buffer: own } as never)), String(own)]).toEqual(["abc", "abc."]);
  expect(await codeOf(fs.readFile("/file", { buffer: () => own.subarray(2) } as never))).toBe("ERR_INVALID_ARG_VALUE");

  vi.spyOn(bed.vfs, "removeDirectory").mockRejectedValueOnce(new CfsError("BUSY", "in use"));
  await fs.rm("/a", { recursive: true, maxRetries: 1, retryDelay: 0 });
  expect(await codeOf(fs.stat("/a"))).toBe("ENOENT");
});

test("a close and a change of names resolve only when the server has them", async () => {
  const server = new MemoryServer({ isDurableAtOnce: false });
  using _commits = setInterval(() => server.makeDurable(), 1);
  await using bed = new MemoryBed(server);
  const { fs } = bed;
  let handle: FileHandle;
  const steps: Record<string, () => Promise<unknown>> = {
    mkdir: () => fs.mkdir("/a/b", { recursive: true }),
    mkdtemp: () => fs.mkdtemp("/a/"),
    writeFile: () => fs.writeFile("/file", "text"),
    appendFile: () => fs.appendFile("/file", "more"),
    copyFile: () => fs.copyFile("/file", "/a/copy"),
    truncate: () => fs.truncate("/file", 1),
    chmod: () => fs.chmod("/file", 0o600),
    rename: () => fs.rename("/file", "/moved"),
    link: () => fs.link("/moved", "/link"),
    symlink: () => fs.symlink("moved", "/symlink"),
    unlink: () => fs.unlink("/link"),
    open: async () => (handle = await fs.open("/opened", "wx")),
    close: () => handle.write("text").then(() => handle.close()),
    finish: () => once(fs.createWriteStream("/stream").end("text"), "finish"),
    rmdir: () => fs.rmdir("/a/b"),
    rm: () => fs.rm("/a", { recursive: true }),
  };
  for (const [name, step] of Object.entries(steps)) {
    await step();
    expect(bed.vfs.holdings.undurableBytes, name).toBe(0);
  }
});

test.each([false, true])("concurrent calls share one commit, and with writeBehind (%s) they need none", async (isWriteBehind) => {
  const server = new MemoryServer({ isDurableAtOnce: false });
  await using bed = new MemoryBed(server, 0o022, isWriteBehind);
  const written = Promise.all(["a", "b", "c"].map((name) => bed.fs.writeFile(name, name)));
  if (isWriteBehind) await written;
  await expect.poll(() => bed.fs.readFile("c", "utf8").catch(() => "")).toBe("c");
  server.makeDurable();
  await written;
  await vi.waitFor(() => (server.makeDurable(), expect(bed.vfs.holdings.undurableBytes).toBe(0)));
});
