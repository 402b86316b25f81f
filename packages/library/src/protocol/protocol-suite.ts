/** What a protocol must keep of the promises of cfs. Each check gets a directory and a server. */
import { deepStrictEqual, ok, rejects } from "node:assert";
import { randomBytes } from "node:crypto";
import { argumentError } from "../node-errors.ts";
import type { ProtocolClient, StartProtocol, User, Vfs, VfsNode } from "./protocol-api.ts";
import { watch } from "./watched-vfs.ts";
import type { Watched } from "./watched-vfs.ts";

interface Bed {
  readonly client: Required<ProtocolClient>;
  readonly watched: Watched;
  /** These two go past the protocol, as another client of the cluster does. */
  readonly put: (name: string, bytes: Uint8Array, mode?: number) => Promise<void>;
  readonly get: (name: string) => Promise<Buffer>;
}

type Check = readonly [name: string, needs: keyof ProtocolClient, run: (bed: Bed) => Promise<void>];

const sizes = [(3 << 20) + 1, 4097, 1, 0];
const oddNames = ["a b", "100%41", "é?#&+", "n".repeat(255)];
const few = Buffer.from("bytes");

function same(got: Uint8Array, wanted: Uint8Array): void {
  ok(Buffer.compare(got, wanted) === 0, `got ${got.length} bytes that differ from the ${wanted.length} expected`);
}

const checks: readonly Check[] = [
  [
    "a read sees the last change of another client",
    "read",
    async ({ client, put }) => {
      await rejects(client.read(["file"]), "a missing file was read");
      for (const bytes of sizes.map((size) => randomBytes(size))) {
        await put("file", bytes);
        same(await client.read(["file"]), bytes);
      }
    },
  ],
  [
    "names keep their characters",
    "read",
    async ({ client, put }) => {
      for (const name of oddNames) await put(name, Buffer.from(name));
      await Promise.all(oddNames.map(async (name) => same(await client.read([name]), Buffer.from(name))));
    },
  ],
  [
    "a client has only the rights of its user",
    "read",
    async ({ client, put }) => {
      await put("closed", few, 0);
      await rejects(client.read(["closed"]), "a file with the mode 0 was read");
    },
  ],
  [
    "the server goes on after a wrong path",
    "read",
    async ({ client, put }) => {
      await put("file", few);
      for (const path of [["file", "below"], ["n".repeat(256)], ["a\0b"]]) await rejects(client.read(path), "a wrong path was read");
      same(await client.read(["file"]), few);
    },
  ],
  [
    "a write replaces the file, and is durable before its answer",
    "write",
    async ({ client, get, watched }) => {
      for (const bytes of sizes.map((size) => randomBytes(size))) {
        await client.write(["file"], bytes);
        ok(!watched.isDirty, "no sync has followed the last change");
        same(await get("file"), bytes);
      }
    },
  ],
  [
    "a failed sync reaches the client",
    "write",
    async ({ client, watched }) => {
      watched.isFull = true;
      await rejects(client.write(["file"], few), "the write was acknowledged");
    },
  ],
  [
    "a long listing has each name once",
    "list",
    async ({ client, put }) => {
      const names = [...oddNames, ...Array.from({ length: 1100 }, (_, index) => `file-${index}`)];
      for (const name of names) await put(name, few);
      deepStrictEqual((await client.list([])).toSorted(), names.toSorted());
    },
  ],
  [
    "a removed file is gone",
    "remove",
    async ({ client, put, get }) => {
      await put("file", few);
      await client.remove(["file"]);
      await rejects(get("file"), { code: "ENOENT" });
    },
  ],
];

async function removeTree(vfs: Vfs, parent: VfsNode, name: string | Buffer, user: User): Promise<void> {
  using node = await vfs.lookup(parent, name, user);
  if (node.kind !== "directory") return await vfs.unlink(parent, name, user);
  for await (const entry of vfs.list(node, user)) await removeTree(vfs, node, entry.name, user);
  await vfs.rmdir(parent, name, user);
}

/** False if the protocol lacks the call. */
async function runCheck(vfs: Vfs, top: VfsNode, user: User, start: StartProtocol, [, needs, run]: Check): Promise<boolean> {
  const put: Bed["put"] = async (name, bytes, mode = 0o644) => {
    await using file = await vfs.create(top, "draft", mode, user);
    await file.writeFile(bytes);
    await vfs.rename(top, "draft", top, name, user);
  };
  const get: Bed["get"] = async (name) => {
    using node = await vfs.lookup(top, name, user);
    await using file = await vfs.open(node, "r", user);
    return await file.readFile();
  };
  const watched = watch(vfs, top);
  const client = await start(watched.vfs, user);
  try {
    if (needs !== "read" && client[needs] === undefined) return false;
    await run({ client: client as Bed["client"], watched, put, get });
  } finally {
    await client.close();
  }
  ok(watched.held.size === 0, `the server has kept ${watched.held.size} nodes or handles`);
  return true;
}

export async function runProtocolSuite(vfs: Vfs, user: User, start: StartProtocol): Promise<string[]> {
  if (user.uid === 0) throw argumentError("ERR_INVALID_ARG_VALUE", "user", "another one than root, who passes all checks of rights", user);
  const [passed, failures] = [[] as string[], [] as Error[]];
  for (const check of checks) {
    const name = `check-${randomBytes(8).toString("hex")}`;
    await vfs.mkdir(vfs.root, name, 0o700, user);
    using top = await vfs.lookup(vfs.root, name, user);
    // `using` has taken the real method. A server may dispose of its root without effect.
    top[Symbol.dispose] = (): void => undefined;
    try {
      if (await runCheck(vfs, top, user, start, check)) passed.push(check[0]);
    } catch (cause) {
      failures.push(new Error(`${check[0]}: ${cause instanceof Error ? cause.message : String(cause)}`, { cause }));
    }
    await removeTree(vfs, vfs.root, name, user);
  }
  if (failures.length > 0) throw new AggregateError(failures, failures.map(({ message }) => message).join("\n"));
  return passed;
}
