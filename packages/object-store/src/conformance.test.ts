import { randomBytes, randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { DirectoryStore, MemoryStore, S3Store } from "./index.ts";
import type { ObjectStore } from "./index.ts";
import { FaultyProxy, MotoServer, proxyFaults, S3Server } from "./testing/index.ts";

const [server, moto] = await Promise.all([S3Server.start(), MotoServer.start()]);
const directory = mkdtempSync(join(tmpdir(), "cfs-objects-"));
afterAll(async () => {
  await server[Symbol.asyncDispose]();
  await moto[Symbol.asyncDispose]();
  rmSync(directory, { recursive: true });
});

const stores: Record<string, () => Promise<ObjectStore>> = {
  memory: async () => new MemoryStore(),
  directory: async () => new DirectoryStore(mkdtempSync(join(directory, "store-"))),
  moto: () => S3Store.open({ ...server.options(randomUUID()), endpoint: moto.endpoint }),
  s3rver: () => S3Store.open(server.options(randomUUID())),
};

async function listed(store: ObjectStore, prefix: string): Promise<string[]> {
  const found: string[] = [];
  for await (const { key, sizeBytes } of store.list(prefix)) found.push(`${key}:${sizeBytes}`);
  return found.sort();
}

describe.each(Object.entries(stores))("%s", (_name, make) => {
  async function open(): Promise<ObjectStore> {
    const store = await make();
    onTestFinished(() => store.close());
    return store;
  }

  test("an object is stored, replaced and deleted", async () => {
    const store = await open();
    for (const sizeBytes of [4 << 20, 0, 7]) {
      const bytes = randomBytes(sizeBytes + 1).subarray(1);
      await store.put("a/b@c", bytes);
      expect(bytes.equals((await store.get("a/b@c")) as Uint8Array)).toBe(true);
    }
    await store.delete("a/b@c");
    await store.delete("a/b@c");
    expect(await store.get("a/b@c")).toBeNull();
  });

  test("a range ends where the object ends", async () => {
    const store = await open();
    await store.put("a", Uint8Array.of(0, 1, 2, 3, 4));
    const from = async (offsetBytes: number): Promise<number[]> => [...((await store.get("a", { offsetBytes, lengthBytes: 2 })) ?? [-1])];
    expect([await from(0), await from(2), await from(4), await from(9)]).toEqual([[0, 1], [2, 3], [4], []]);
  });

  test("a listing has the keys with its prefix", async () => {
    const store = await open();
    for (const key of ["a/x", "a/y/z", "ab", "b"]) await store.put(key, Buffer.from(key));
    expect(await listed(store, "a")).toEqual(["a/x:3", "a/y/z:5", "ab:2"]);
    expect(await listed(store, "a/y/")).toEqual(["a/y/z:5"]);
    expect(await listed(store, "c/")).toEqual([]);
  });

  test("a key cannot leave the store", async () => {
    const store = await open();
    for (const key of ["", "../a", "/a", "a//b", "a/"]) await expect(store.get(key)).rejects.toThrow("INVALID");
  });
});

test("a store that is missing is not an object that is missing", async () => {
  await expect(new DirectoryStore(join(directory, "none")).get("a")).rejects.toThrow("NOT_FOUND");
  const get = async (change: object): Promise<unknown> => (await S3Store.open({ ...server.options("p"), ...change })).get("a");
  await expect(get({ url: "s3://none" })).rejects.toThrow(/NOT_FOUND: the bucket/);
  await expect(get({ endpoint: "http://127.0.0.1:1" })).rejects.toThrow("UNREACHABLE");
  await expect(get({ credentials: { accessKeyId: "a", secretAccessKey: "b" } })).rejects.toThrow("ACCESS_DENIED");
});

test.each(["stalls", "breaks"])("a body that %s is an error", async (fault) => {
  await using faulty = createServer((_request, response) => {
    response.writeHead(200, { "content-length": 10 }).write("abc", () => fault === "breaks" && response.destroy());
  }).listen(0, "127.0.0.1");
  await once(faulty, "listening");
  const endpoint = `http://127.0.0.1:${(faulty.address() as AddressInfo).port}`;
  await expect((await S3Store.open({ ...server.options("p"), endpoint, timeoutMs: 300 })).get("a")).rejects.toThrow("UNREACHABLE");
});

test.each(proxyFaults)("an upload that meets the fault %s counts only if the store has its bytes", async (fault) => {
  for (const { endpoint } of [server, moto]) {
    using proxy = await FaultyProxy.start(endpoint);
    proxy.faultOf = (method) => (method === "PUT" ? fault : null);
    const store = await S3Store.open({ ...server.options(randomUUID()), endpoint: proxy.endpoint });
    onTestFinished(() => store.close());
    await store.put("a", Buffer.from("bytes")).then(
      async () => expect(Buffer.from((await store.get("a")) ?? []).toString()).toBe("bytes"),
      (reason: unknown) => expect(reason).toMatchObject({ code: "UNREACHABLE" }),
    );
  }
});
