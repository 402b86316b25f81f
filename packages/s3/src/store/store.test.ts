import { errnoByCode, type Name } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { MemoryServer, type MemoryServerOptions } from "@cfs/testkit";
import { swapName } from "@cfs/vfs";
import { describe, expect, test } from "vitest";
import { type Call, DirectGateway, turn, whileTimePasses } from "../testing/direct-gateway.ts";
import { findHidden, makeHidden } from "./hidden.ts";
import { recordName } from "./stored-object.ts";
import { superuser } from "./walk.ts";

async function start(options: Partial<MemoryServerOptions> = {}): Promise<{ server: MemoryServer; gateway: DirectGateway }> {
  const server = new MemoryServer(options);
  return { server, gateway: await new DirectGateway(server).prepare() };
}

async function withTwo(work: (one: DirectGateway, other: DirectGateway, server: MemoryServer) => Promise<void>): Promise<void> {
  const { server, gateway } = await start();
  await whileTimePasses(gateway.clock, work(gateway, new DirectGateway(server, gateway.clock), server));
}

const large = "0123456789abcdef".repeat(400_000);
const copyOf = (source: string, key: string): Call => ({ key, headers: { "x-amz-copy-source": source } });

describe("durability", () => {
  test.for([
    ["PutObject", { key: "new", body: "text" }],
    ["PutObject", { key: "old", body: "text" }],
    ["PutObject", { key: "folder/" }],
    ["CopyObject", copyOf("box/old", "new")],
    ["DeleteObject", { key: "old" }],
    ["DeleteObjects", { body: "<Delete><Object><Key>old</Key></Object></Delete>" }],
    ["PutObjectTagging", { key: "old", body: "<Tagging><TagSet><Tag><Key>a</Key><Value/></Tag></TagSet></Tagging>" }],
    ["CreateBucket", { bucket: "other" }],
    ["DeleteBucket", { bucket: "empty" }],
  ] as const)("%s %j is not answered before the server has it", async ([operation, call]) => {
    const { gateway } = await start();
    await gateway.put("old", "old text");
    await gateway.call("CreateBucket", { bucket: "empty" });
    const submit = gateway.remote.submit.bind(gateway.remote);
    gateway.remote.submit = (...command) => (gateway.remote.pause(), submit(...command));
    let isAnswered = false;
    const replying = gateway.call(operation, call).finally(() => (isAnswered = true));
    for (let count = 0; count < 20; count++) await turn();
    expect(isAnswered).toBe(false);
    gateway.remote.submit = submit;
    gateway.remote.resume();
    expect((await replying).code).toBe(null);
  });

  test("a GET does not report an object that the server lacks", async () => {
    const { gateway } = await start();
    await gateway.put("key", "old");
    gateway.remote.pause();
    const putting = gateway.put("key", "new");
    await turn();
    const getting = gateway.get("key");
    expect(await Promise.race([getting, turn().then(turn)])).toBe(undefined);
    gateway.remote.resume();
    expect([(await getting).text, (await putting).status]).toEqual(["new", 200]);
  });

  test("a write that a full server rejects leaves the old object", async () => {
    const { server, gateway } = await start();
    await gateway.put("key", "old");
    server.refuse = ({ type }) => (type === "write" ? errnoByCode.NO_SPACE : 0);
    // The rejection comes while the gateway waits for the server.
    const body = [() => gateway.remote.pause(), Buffer.alloc(5000), () => void setImmediate(() => gateway.remote.resume())];
    expect((await gateway.put("key", body)).code).toBe("InsufficientCapacity");
    expect((await gateway.get("key")).text).toBe("old");
  });

  test("a change that the server rejects is not acknowledged", async () => {
    const { server, gateway } = await start();
    await gateway.put("key", "old");
    server.refuse = ({ type }) => (type === "unlink" ? errnoByCode.ACCESS_DENIED : 0);
    expect((await gateway.delete("key")).status).toBe(503);
  });
});

describe("broken uploads", () => {
  test("one that fails leaves no file, directory or handle", async () => {
    const { server, gateway } = await start();
    await gateway.put("old", "old");
    const { inodeCount } = server;
    const body = [Buffer.from(large), () => Promise.reject(new Error("the client is gone"))];
    for (const key of ["old", "a/b/new"]) expect((await gateway.put(key, body)).text).toBe("the client is gone");
    expect((await gateway.put("a/b/new", "text", { headers: { "if-match": "*" } })).code).toBe("NoSuchKey");
    await gateway.vfs.syncAll();
    expect([await gateway.tree(), (await gateway.get("old")).text, server.inodeCount]).toEqual([["old"], "old", inodeCount]);
    expect(gateway.vfs.holdings).toMatchObject({ openFiles: 0, lookedUpInodes: 0 });
  });

  test("that of a killed gateway goes with its session", () =>
    withTwo(async (one, other, server) => {
      const { inodeCount } = server;
      const { promise, resolve } = Promise.withResolvers<void>();
      const putting = one.put("a/key", [Buffer.from(large), () => one.vfs.syncAll(), resolve, () => new Promise(() => {})]);
      await Promise.race([promise, putting]);
      expect([await other.tree(), server.inodeCount]).toEqual([[], inodeCount + 1]);
      await one.remote.close();
      expect([await other.tree(), server.inodeCount]).toEqual([[], inodeCount]);
    }));

  test("the name that a crash leaves between link and rename goes with the next change", async () => {
    const { gateway } = await start();
    await gateway.put("a/key", "old");
    await gateway.make(`box/a/${swapName}`);
    await gateway.put("a/key", "new");
    expect(await gateway.tree()).toEqual(["a/", "a/key"]);
    await gateway.make(`box/a/${swapName}`);
    await gateway.delete("a/key");
    expect(await gateway.tree()).toEqual([]);
  });
});

describe("two gateways and a mount", () => {
  test.for(["replaced", "deleted"])("a reader gets the whole object while it is %s elsewhere", (what) =>
    withTwo(async (one, other) => {
      await one.put("a/key", large);
      let change: Promise<unknown> | undefined;
      const onPiece = (): unknown => (change ??= what === "deleted" ? other.delete("a/key") : other.put("a/key", "new"));
      expect((await one.get("a/key", { onPiece })).text === large).toBe(true);
      expect(await one.get("a/key")).toMatchObject(what === "deleted" ? { code: "NoSuchKey" } : { text: "new" });
    }),
  );

  test("a read fails if a mount writes to the file meanwhile", () =>
    withTwo(async (one, mount) => {
      await one.put("key", large);
      expect((await one.get("key", { onPiece: () => mount.write("box/key", "!", large.length - 1) })).status).toBe(503);
    }));

  test("of racing conditional writes exactly one wins", () =>
    withTwo(async (one, other) => {
      const race = async (headers: Record<string, string>, round: string): Promise<string> => {
        const replies = await Promise.all([one, other, one, other].map((each, at) => each.put("a/key", `${round} ${at}`, { headers })));
        expect(replies.map(({ status }) => status).toSorted((left, right) => left - right)).toEqual([200, 412, 412, 412]);
        expect((await other.get("a/key")).text).toBe(`${round} ${replies.findIndex(({ status }) => status === 200)}`);
        return (await one.get("a/key")).headers["etag"] as string;
      };
      await race({ "if-match": await race({ "if-none-match": "*" }, "first") }, "second");
    }));

  test("a write in place changes the ETag, also in the clock's tick of the upload", async () => {
    const gateway = await new DirectGateway(new MemoryServer(), new ManualClock({ tickMs: 0 })).prepare();
    const { etag = "" } = (await gateway.put("key", "old")).headers;
    await gateway.write("box/key", "new");
    const { text, headers } = await gateway.get("key", { headers: { "if-none-match": etag } });
    expect(text).toBe("new");
    expect(headers["etag"]).toMatch(/^"[0-9a-f]{32}-1"$/);
    expect((await gateway.put("key", "lost", { headers: { "if-match": etag } })).status).toBe(412);
  });
});

describe("the border of a bucket", () => {
  const badKeys = [
    "../other/x",
    "a/../../x",
    ".",
    "a/./b",
    "a//../x",
    "a/.cfs-s3-slash/b",
    ".cfs-draft-sync-1/x",
    "a\0b",
    ".cfs-s3/x",
    "a/.cfs-s3-new",
    "\ud800",
    "x".repeat(256),
  ];

  test.for(badKeys)("the key %j is no path", async (key) => {
    const { gateway } = await start();
    await gateway.call("CreateBucket", { bucket: "other" });
    await gateway.put("x", "text", { bucket: "other" });
    expect([(await gateway.put(key, "")).status, (await gateway.get(key)).code, (await gateway.delete(key)).status]).toEqual([
      400,
      "NoSuchKey",
      204,
    ]);
    expect(await gateway.tree("")).toEqual(["box/", "other/", "other/x"]);
  });

  test("no symbolic link is followed, and no other bucket name leads out", async () => {
    const { gateway } = await start();
    await gateway.call("CreateBucket", { bucket: "other" });
    await gateway.put("x", "text", { bucket: "other" });
    const links = { "box/directory": "../other", "box/file": "../other/x", linked: "other" };
    for (const [path, target] of Object.entries(links)) await gateway.make(path, { kind: "symlink", target: Buffer.from(target) });
    await gateway.make("box/pipe", { kind: "fifo" });
    for (const key of ["directory/x", "directory/", "file", "pipe"]) {
      expect((await gateway.get(key)).code).toBe("NoSuchKey");
      expect((await gateway.call("CopyObject", copyOf(`box/${key}`, "copy"))).code).toBe("NoSuchKey");
      await gateway.delete(key);
    }
    for (const bucket of ["linked", "..", ".", "box/../other", ""]) expect((await gateway.get("x", { bucket })).code).toBe("NoSuchBucket");
    expect((await gateway.call("CopyObject", copyOf("box/%2E%2E%2Fother/x", "copy"))).code).toBe("NoSuchKey");
    expect((await gateway.put("directory/x", "new")).code).toBe("KeyConflict");
    expect((await gateway.put("file", "new")).code).toBe(null);
    expect((await gateway.get("x", { bucket: "other" })).text).toBe("text");
  });

  test("an upload does not follow its directory out of the bucket", async () => {
    const { gateway } = await start();
    await gateway.put("a/old", "old");
    const [box, root] = [await gateway.stat("box"), await gateway.stat("")];
    await gateway.put("a/new", [Buffer.from("new"), () => gateway.vfs.rename(box.ino, "a" as Name, root.ino, "out" as Name, 0, superuser)]);
    expect(await gateway.tree("")).toEqual(["box/", "box/a/", "box/a/new", "out/", "out/old"]);
  });

  test("a directory that a user has named .cfs-s3 is not trusted", async () => {
    const { gateway } = await start();
    await gateway.make("box/.cfs-s3", { kind: "directory", mode: 0o700 }, 0);
    await gateway.make("box/.cfs-s3/uploads", { kind: "directory" }, 0);
    const bucket = await gateway.store.bucket({ vfs: gateway.vfs, root: (await gateway.stat("")).ino, user: superuser }, "box");
    expect(await findHidden(bucket, ["uploads"])).toBe(null);
    await expect(makeHidden(bucket, ["uploads"])).rejects.toThrow("did not make");
  });

  test.for(["", "\x02{}", "\x01{", "\x01[]", '\x01{"size":1,"mtime":[0,0],"parts":0,"etag":"a\\nb"}'])(
    "the damaged record %j gives an error",
    async (text) => {
      const { gateway } = await start();
      await gateway.put("key", "old");
      await gateway.vfs.setXattr((await gateway.stat("box/key")).ino, recordName, Buffer.from(text), 0, false, superuser);
      expect((await gateway.get("key")).text).toContain("is damaged");
      await gateway.put("key", "new");
      expect((await gateway.get("key")).text).toBe("new");
    },
  );
});

describe("permissions", () => {
  test("a key has the rights of its user", async () => {
    const { gateway } = await start();
    const chmod = async (path: string, mode: number): Promise<unknown> =>
      gateway.vfs.setAttributes((await gateway.stat(path)).ino, { mode }, superuser);
    const uid = 2000;
    const statuses = async (): Promise<number[]> => {
      const replies = [
        await gateway.call("HeadObject", { key: "key", uid }),
        await gateway.call("CopyObject", { ...copyOf("box/key", "copy"), bucket: "own", uid }),
        await gateway.put("a/new", "text", { uid }),
        await gateway.put("key", "text", { uid }),
        await gateway.call("DeleteObjectTagging", { key: "key", uid }),
        await gateway.delete("key", { uid }),
        await gateway.call("DeleteBucket", { uid }),
      ];
      return replies.map(({ status }) => status);
    };
    await gateway.put("key", "text");
    await gateway.call("CreateBucket", { bucket: "own", uid });
    expect(await statuses()).toEqual([403, 403, 403, 403, 403, 403, 403]);
    await chmod("box", 0o755);
    expect(await statuses()).toEqual([200, 200, 403, 403, 403, 403, 403]);
    await chmod("box", 0o1777);
    await chmod("box/key", 0o600);
    expect(await statuses()).toEqual([403, 403, 200, 403, 403, 403, 403]);
    expect(await gateway.tree()).toEqual(["a/", "a/new", "key"]);
    expect(await gateway.stat("box/a/new")).toMatchObject({ uid, gid: uid, mode: 0o664 });
  });
});

describe("directories", () => {
  test("only those that a PUT has made, and nobody has changed, go with their last object", async () => {
    const { gateway } = await start();
    await gateway.make("box/mount", { kind: "directory" });
    const keys = ["mount/a/key", "plain/a/key", "changed/a/key", "marked/a/key"];
    for (const key of [...keys, "marked/"]) await gateway.put(key, "");
    await gateway.vfs.setAttributes((await gateway.stat("box/changed")).ino, { mode: 0o700 }, superuser);
    for (const key of keys) await gateway.delete(key);
    expect(await gateway.tree()).toEqual(["changed/", "marked/", "mount/"]);
    expect([(await gateway.get("marked/")).status, (await gateway.get("mount/")).status, (await gateway.get("marked")).status]).toEqual([
      200, 404, 404,
    ]);
    for (const key of await gateway.tree()) await gateway.delete(key);
    expect(await gateway.tree()).toEqual([]);
  });

  test("empty directories and drafts are in the way of no key, and anything else is named", async () => {
    const { gateway } = await start();
    const directories = ["out", "out/day=1", "out/day=1/.cfs-draft-clone-1", "out/day=2"];
    for (const path of directories) await gateway.make(`box/${path}`, { kind: "directory" }, 0);
    for (const path of [".cfs-draft-sync-2", ".cfs-s3-new", "day=1/.cfs-draft-clone-1/file"]) await gateway.make(`box/out/${path}`, {}, 0);
    await gateway.make("box/out/day=2/link", { kind: "symlink", target: Buffer.from("x") });
    const before = await gateway.tree();
    const refusal = await gateway.put("out", "text");
    expect([refusal.code, refusal.text.includes('"day=2/link"')]).toEqual(["KeyConflict", true]);
    expect(await gateway.tree()).toEqual(before);
    await gateway.vfs.unlink((await gateway.stat("box/out/day=2")).ino, "link" as Name, superuser);
    await gateway.vfs.setAttributes((await gateway.stat("box")).ino, { mode: 0o755 }, superuser);
    expect([(await gateway.put("out", "text", { uid: 2000 })).status, (await gateway.tree()).length]).toEqual([403, before.length - 1]);
    expect([(await gateway.put("out", "text")).code, await gateway.tree()]).toEqual([null, ["out"]]);
  });

  test("keys with empty parts are keys of their own", async () => {
    const { gateway } = await start();
    const keys = ["a/b", "a//b", "a///b", "/a/b"];
    for (const key of keys) await gateway.put(key, key);
    await gateway.put("a//", "");
    for (const key of keys) expect((await gateway.get(key)).text).toBe(key);
    expect((await gateway.call("CopyObject", copyOf("box/a//b", "copy"))).code).toBe(null);
    expect([(await gateway.get("copy")).text, await gateway.tree()]).toEqual(["a//b", expect.arrayContaining(["a/.cfs-s3-slash/b"])]);
    for (const key of [...keys, "a//", "copy"]) await gateway.delete(key);
    expect(await gateway.tree()).toEqual([]);
  });

  test("a key is not both a file and a directory", async () => {
    const { gateway } = await start();
    await gateway.put("a/b", "text");
    for (const key of ["a", "a/b/", "a/b/c"]) expect((await gateway.put(key, "")).code).toBe("KeyConflict");
    expect((await gateway.put("c/", "text")).code).toBe("InvalidArgument");
    for (const key of ["a", "a/", "a/b/"]) await gateway.delete(key);
    expect(await gateway.tree()).toEqual(["a/", "a/b"]);
  });
});

test("readers take small pieces while slow ones hold the memory, and give back what they held", async () => {
  const { gateway } = await start();
  await gateway.put("key", large);
  const heldBytes = (gateway.store.heldBytes = 256 << 20);
  let mostBytes = 0;
  const { text } = await gateway.get("key", { onPiece: () => (mostBytes = Math.max(mostBytes, gateway.store.heldBytes - heldBytes)) });
  expect([text === large, mostBytes]).toEqual([true, 64 << 10]);
  await gateway.get("key", { onPiece: () => Promise.reject(new Error("the client is gone")) });
  expect([gateway.store.heldBytes, gateway.vfs.holdings.openFiles]).toEqual([heldBytes, 0]);
});

test.for([1, 3])("a copy with %i shards writes no data", async (shardCount) => {
  const { server, gateway } = await start({ placement: { shardCount, isScattered: true } });
  await gateway.put("key", large);
  server.refuse = ({ type }) => (type === "write" ? errnoByCode.IO : 0);
  for (const key of ["a/copy", "b/copy", "c/copy", "c/second"]) {
    expect((await gateway.call("CopyObject", copyOf("box/key", key))).code).toBe(null);
    expect((await gateway.get(key)).text === large).toBe(true);
  }
});
