/**
 * Mounts with sync and dirsync, and files open with O_SYNC: which answers wait until the change is
 * durable, and for whom they do not.
 */
import { afterEach, describe, expect, test } from "vitest";
import type { Awaited } from "./awaited-change.ts";
import { opcode } from "./protocol.ts";
import { body, decodeEntry } from "./testing/kernel.ts";
import { begin, create, endAll, type Started, turn, writeBody } from "./testing/started.ts";

afterEach(endAll);

/** A session whose changes become durable when `makeDurable` is called. */
function beginSlowly(
  awaited: Awaited,
  isDying: () => boolean = () => false,
  areChangesKept = () => true,
): Started & { readonly makeDurable: () => void } {
  const bench = begin({ awaited, isDying, areChangesKept });
  let waiting = Promise.withResolvers<void>();
  bench.vfs.whenDurable = () => waiting.promise;
  bench.vfs.sync = () => waiting.promise;
  const makeDurable = (): void => {
    waiting.resolve();
    waiting = Promise.withResolvers();
  };
  return { ...bench, makeDurable };
}

const requests = [
  ["mkdir", opcode.mkdir, 1, body([4, 0o755], [4, 0], "dir")],
  ["rename", opcode.rename, 1, body([8, 1], "file", "other")],
  ["unlink", opcode.unlink, 1, body("file")],
  ["chmod", opcode.setattr, null, Buffer.concat([body([4, 1]), Buffer.alloc(84)])],
  ["open", opcode.open, null, body([4, 2], [4, 0])],
  ["lookup", opcode.lookup, 1, body("file")],
] as const;

describe.each([
  ["none", []],
  ["names", ["mkdir", "rename", "unlink"]],
  ["all", ["mkdir", "rename", "unlink", "chmod"]],
] as const)("awaited: %s", (awaited, expected) => {
  test.each(requests)("%s", async (name, code, node, bytes) => {
    const bench = beginSlowly(awaited);
    bench.kernel.send({ opcode: opcode.mknod, unique: 4, body: body([4, 0o100644], [4, 0], [4, 0], [4, 0], "file") });
    await turn();
    bench.makeDurable();
    await turn();
    const { nodeid } = decodeEntry(bench.kernel.reply(4).body);
    bench.kernel.send({ opcode: code, unique: 2, nodeid: node ?? nodeid, body: bytes });
    await turn();
    const isAnswered = bench.kernel.replies.length > 0;
    bench.makeDurable();
    await turn();
    expect(bench.kernel.reply(2).error).toBe(0);
    expect(isAnswered).toBe(!(expected as readonly string[]).includes(name));
  });
});

test.each([
  ["mkdir", opcode.mkdir, body([4, 0o755], [4, 0], "dir")],
  ["close", opcode.flush, body([8, 1], [4, 0], [4, 0], [8, 0])],
])("a %s waits if it turns out that the changes would not outlive the process", async (_, code, bytes) => {
  let areKept = true;
  const bench = beginSlowly("none", undefined, () => areKept);
  const [makeNode, overflow] = [bench.vfs.makeNode.bind(bench.vfs), async () => void (areKept = await Promise.resolve(false))];
  bench.vfs.flush = overflow;
  bench.vfs.makeNode = (...all) => ((areKept = false), makeNode(...all));
  bench.kernel.send({ opcode: code, unique: 2, body: bytes });
  await turn();
  expect(bench.kernel.replies).toEqual([]);
  bench.makeDurable();
  await turn();
  expect(bench.kernel.reply(2).error).toBe(0);
});

test("a caller that dies is answered at once, and the kernel learns what was made", async () => {
  const bench = beginSlowly("names", () => true);
  bench.kernel.send({ opcode: opcode.mkdir, unique: 2, body: body([4, 0o755], [4, 0], "dir") });
  await turn();
  expect(bench.kernel.replies).toEqual([]);
  bench.kernel.send({ opcode: opcode.interrupt, unique: 3, body: body([8, 2]) });
  await turn();
  expect(bench.kernel.reply(2).error).toBe(0);
});

test("a direct write of a file with O_DSYNC waits; one from the page cache does not, because an FSYNC follows it", async () => {
  const bench = beginSlowly("none");
  const { nodeid, handle } = create(bench, "file");
  const dataSync = 0o10000;
  const write = (unique: number, writeFlags: number): void => {
    const bytes = writeBody(handle, 0, Buffer.from("data"), writeFlags);
    bytes.writeUInt32LE(dataSync, 32);
    bench.kernel.send({ opcode: opcode.write, unique, nodeid, body: bytes });
  };
  write(2, 1);
  expect(bench.kernel.reply(2).error).toBe(0);
  write(4, 0);
  await turn();
  expect(bench.kernel.replies).toEqual([]);
  bench.makeDurable();
  await turn();
  expect(bench.kernel.reply(4).error).toBe(0);
});

test.each([
  ["create for writing", opcode.create, body([4, 1], [4, 0o100644], [4, 0], [4, 0], "new"), false, false],
  ["create for reading", opcode.create, body([4, 0], [4, 0o100644], [4, 0], [4, 0], "new"), false, true],
  ["mkdir", opcode.mkdir, body([4, 0o755], [4, 0], "dir"), false, true],
  ["chmod of a closed file", opcode.setattr, Buffer.concat([body([4, 1]), Buffer.alloc(84)]), false, true],
  ["chmod before the close", opcode.setattr, Buffer.concat([body([4, 1]), Buffer.alloc(84)]), true, false],
  ["close of a reader", opcode.flush, body([8, 1], [4, 0], [4, 0], [8, 0]), false, false],
  ["close of a writer", opcode.flush, body([8, 1], [4, 0], [4, 0], [8, 0]), true, true],
])("where the kernel reports no sync: %s", async (_, code, bytes, isOpenForWriting, waits) => {
  const bench = begin({ missesSyncs: true });
  const durable = Promise.withResolvers<void>();
  Object.assign(bench.vfs, { whenDurable: () => durable.promise, isOpenForWriting: () => isOpenForWriting, flush: () => undefined });
  bench.kernel.send({ opcode: code, unique: 2, body: bytes });
  await turn();
  expect(bench.kernel.replies.length === 0).toBe(waits);
  durable.resolve();
  await turn();
  expect(bench.kernel.reply(2).error).toBe(0);
});
