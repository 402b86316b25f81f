/** Large and small files of a snapshot come from the nodes that store them. */
import { randomBytes } from "node:crypto";
import { adminService } from "@cfs/api";
import { connectGateway } from "@cfs/client";
import { rootInode, silentLogger, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { connect } from "@cfs/library";
import { addressOf } from "@cfs/rpc";
import { withNodes } from "@cfs/testkit";
import { BrowsingVfs, SnapshotFiles } from "@cfs/vfs";
import type { Vfs } from "@cfs/vfs";
import { expect, test, vi } from "vitest";

const caller = { uid: 0, gid: 0, pid: 0, groups: null };
const pieceBytes = 1 << 20;

/** Every third one compresses. */
function someFiles(sizes: number[]) {
  const contentOf = (size: number, at: number) => (at % 3 === 1 ? Buffer.alloc(size, randomBytes(999)) : randomBytes(size));
  return new Map(sizes.map((size, at) => [`${size}`, contentOf(size, at)]));
}

async function open(vfs: Vfs, path: string) {
  let attributes = { ino: rootInode, sizeBytes: 0 };
  for (const name of path.split("/")) ({ attributes } = await vfs.lookup(attributes.ino, name as Name, caller));
  return { ...attributes, ...(await vfs.open(attributes.ino, 0, caller)) };
}

async function readFile(vfs: Vfs, path: string) {
  const [{ handle, sizeBytes }, pieces] = [await open(vfs, path), [] as Buffer[]];
  try {
    for (let at = 0; at < sizeBytes; at += pieceBytes) {
      const result = await vfs.read(handle, at, pieceBytes);
      pieces.push(Buffer.concat(result.parts));
      result.release();
    }
  } finally {
    await vfs.release(handle);
  }
  return Buffer.concat(pieces);
}

test("they have the bytes of their time, also with a dead node, until the snapshot is deleted", () =>
  withNodes({ nodes: 3 }, async (cluster) => {
    const serving = await cluster.serving();
    const sizes = { large: [25_000_000, 9_000_000], small: Array.from({ length: 200 }, (_, at) => 33_000 + 997 * at) };
    const [old, live] = [[sizes.large, sizes.small].map(someFiles), [sizes.large, sizes.small].map(someFiles)];
    await using writer = await connect({ server: serving.address, home: cluster.base });
    const write = (sets: Map<string, Buffer>[]) =>
      Promise.all(sets.flatMap((files) => [...files]).map(([name, bytes]) => writer.writeFile(`/set/${name}`, bytes, { flush: true })));
    await using stack = new AsyncDisposableStack();
    const client = await connectGateway(silentLogger, { server: addressOf(serving.address), home: cluster.base, name: "test" });
    stack.defer(() => client.close());
    const vfs = new BrowsingVfs(client.vfs, new SnapshotFiles(client.remote, systemClock(), client.vfs, client.snapshotOptions));
    /** Wrong bytes fail at once. Returns whether most have come from the nodes. */
    const read = async (top: string, files: Map<string, Buffer>) => {
      const beforeBytes = client.reader.readBytes;
      const isRight = await Promise.all([...files].map(async ([name, bytes]) => bytes.equals(await readFile(vfs, `${top}/${name}`))));
      expect(isRight).not.toContain(false);
      return client.reader.readBytes - beforeBytes > [...files.values()].reduce((sum, { length }) => sum + length, 0) / 2;
    };
    await writer.mkdir("/set");
    await write(old);
    await client.ways.call(adminService.snapshotCreate, { path: "/set", name: "v1" }, { timeoutMs: 60_000 });
    await write(live);
    const trees = [...old.map((files) => ["set/.snapshots/v1", files] as const), ...live.map((files) => ["set", files] as const)];
    // The servers first move the data from the log to segments. A live small file may keep an
    // empty plan from before that.
    for (const tree of trees.slice(0, -1)) await vi.waitUntil(() => read(...tree), { timeout: 60_000, interval: 500 });
    await Promise.all(trees.map((tree) => read(...tree)));

    await cluster.nodes.find((one) => one !== serving)?.end("SIGKILL");
    await Promise.all(trees.map((tree) => read(...tree)));

    const held = await open(vfs, "set/.snapshots/v1/25000000");
    (await vfs.read(held.handle, 0, pieceBytes)).release();
    await client.ways.call(adminService.snapshotDelete, { name: "v1" }, { timeoutMs: 60_000 });
    await expect(async () => vfs.read(held.handle, pieceBytes, pieceBytes)).rejects.toThrow(/STALE_HANDLE/);
  }));
