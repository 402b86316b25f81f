/**
 * What the conformance suite cannot ask: the choice of a transport, providers that fail, hostile
 * peers, and processes that stop or die.
 */
import { deepStrictEqual } from "node:assert";
import { fork } from "node:child_process";
import { hash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import type { CfsError, Clock } from "@cfs/core";
import { FabricEndpoint } from "@cfs/native";
import { afterEach, describe, expect, test, vi } from "vitest";
import { machineClock } from "../testing/clock.ts";
import { choose, EchoClient, serveEcho, StrictPool, transportOf } from "../testing/echo.ts";
import type { TransportOptions } from "../transport-choice.ts";
import type { Frame } from "../transport.ts";
import { decodeControl, encodeControl, keyBytes, markerBytes, probeBytes } from "./control-format.ts";
import type { ControlKind } from "./control-format.ts";
import type { FabricConnection } from "./fabric-connection.ts";
import { openEndpoint } from "./providers.ts";
import type { Provider } from "./providers.ts";

vi.setConfig({ testTimeout: 120_000 });

const pool = new StrictPool();
let stack = new AsyncDisposableStack();

/** Short waits use the machine's time. The checks of lanes wait for `pass`. */
const checks = new Set<() => void>();
let nowMs = 0;
const clock: Clock = {
  ...machineClock,
  monotonicMs: () => nowMs,
  after(delayMs, callback) {
    if (delayMs < 1000) return machineClock.after(delayMs, callback);
    checks.add(callback);
    return () => checks.delete(callback);
  },
};

function pass(seconds: number): void {
  for (let second = 0; second < seconds; second++, nowMs += 1000) for (const check of Array.from(checks)) if (checks.delete(check)) check();
}

afterEach(async () => {
  vi.restoreAllMocks();
  await stack.disposeAsync();
  stack = new AsyncDisposableStack();
  deepStrictEqual([pool.out.size, checks.size, mappedFiles(process.pid)], [0, 0, []]);
});

function mappedFiles(pid: number | undefined): string[] {
  return readFileSync(`/proc/${pid}/maps`, "latin1").match(/\/dev\/shm\/cfs-fabric-\w+/g) ?? [];
}

function laneThreadCount(): number {
  return readdirSync("/proc/self/task").filter((id) => readFileSync(`/proc/self/task/${id}/comm`, "latin1") === "cfs-lane\n").length;
}

async function serve(options: TransportOptions) {
  const choice = await choose(options, clock);
  const listener = stack.adopt(await serveEcho(choice, pool), (open) => open.close());
  return { port: listener.address.port, choice };
}

async function spawn(options: TransportOptions) {
  const child = fork(new URL("../testing/echo-process.ts", import.meta.url), [JSON.stringify(options)], {
    execArgv: ["--conditions=cfs-source"],
  });
  stack.defer(() => void child.kill("SIGKILL"));
  const [port] = (await once(child, "message")) as [number];
  return { port, child };
}

async function connect({ port }: { port: number }, options: TransportOptions): Promise<EchoClient> {
  const connection = await transportOf(await choose(options, clock), pool).connect({ host: "127.0.0.1", port }, { timeoutMs: 60_000 });
  stack.defer(() => connection.close());
  return new EchoClient(connection, pool);
}

const useOf = ({ connection }: EchoClient) => (connection as FabricConnection).use;

/** Waits until both lanes work. One direction of a round has less than 4 MiB. */
async function untilFabric(client: EchoClient): Promise<void> {
  let beforeBytes: number;
  do {
    beforeBytes = useOf(client).fabricBytes;
    expect(await client.round()).toBeNull();
  } while (useOf(client).fabricBytes - beforeBytes < 4 << 20 || useOf(client).transport === "tcp");
}

const inClear = { provider: "tcp", isNetworkPrivate: true } as const;

test.each<[TransportOptions, TransportOptions, string, string]>([
  [{}, { transport: "tcp" }, "tcp", "the peer runs with --transport tcp"],
  [{ transport: "tcp" }, {}, "tcp", "the server runs with --transport tcp"],
  [{ provider: "shm" }, { provider: "tcp" }, "tcp", "no provider of the server"],
  [{}, { provider: "shm" }, "fabric shm", "inside one machine"],
  [inClear, { provider: "tcp" }, "fabric tcp", "AES-GCM"],
  [{ provider: "tcp" }, inClear, "fabric tcp", "AES-GCM"],
  [inClear, inClear, "fabric tcp", "private network"],
])("a server with %j and a peer with %j use %s: %s", async (ofServer, ofClient, transport, why) => {
  const server = await serve(ofServer);
  const client = await connect(server, ofClient);
  expect(await client.round()).toBeNull();
  if (transport !== "tcp") await untilFabric(client);
  expect(server.choice.reports).toMatchObject([{ transport, why: expect.stringContaining(why) as string }]);
});

test.skipIf(existsSync("/sys/class/infiniband"))("without an RDMA device, auto does not load the library", async () => {
  const server = await spawn({ transport: "auto" });
  expect(await (await connect(server, {})).round()).toBeNull();
  expect(readFileSync(`/proc/${server.child.pid}/maps`, "latin1")).not.toContain("libfabric");
});

describe.each(["shm", "tcp"] as const)("provider %s", (provider) => {
  test("an endpoint that dies at any call loses no frame, and a new lane opens", async () => {
    const client = await connect(await serve({ provider }), { provider });
    for (const name of ["takeNews", "fetch", "offer"] as const) {
      for (const count of [1, 2, 5, 14]) {
        const real = Reflect.get(FabricEndpoint.prototype, name);
        let left = count;
        vi.spyOn(FabricEndpoint.prototype, name).mockImplementation(function (this: FabricEndpoint, ...words: unknown[]) {
          if (--left === 0) this.close();
          return Reflect.apply(real, this, words) as never;
        });
        await client.until(() => useOf(client).transport === "tcp");
        expect(await client.round()).toBeNull();
        expect(useOf(client).why).toContain(`fabric ${provider} failed`);
        vi.restoreAllMocks();
        nowMs += 600_000;
        await untilFabric(client);
      }
    }
  });

  test("a stray write into a buffer is never delivered", async () => {
    const client = await connect(await serve({ provider }), { provider });
    await untilFabric(client);
    const real = Reflect.get(FabricEndpoint.prototype, "fetch");
    vi.spyOn(FabricEndpoint.prototype, "fetch").mockImplementationOnce(function (this: FabricEndpoint, offer, target) {
      // The buffer gets the bytes from one address further.
      const moved = Buffer.from(offer);
      moved.writeBigUInt64LE(moved.readBigUInt64LE(16) + 1n, 16);
      real.call(this, moved, target);
    });
    expect(await client.round()).toBeNull();
    expect(useOf(client).why).toContain("wrong bytes");
  });

  test.each(["offer", "fetch"] as const)("the stream takes over when no %s ends", async (name) => {
    const client = await connect(await serve({ provider }), { provider });
    await untilFabric(client);
    vi.spyOn(FabricEndpoint.prototype, name).mockReturnValue();
    using _time = setInterval(() => pass(1), 10);
    expect(await client.round()).toBeNull();
    expect(useOf(client).transport).toBe("tcp");
  });

  test("a paused end gets its buffers back, and holds none of the pool", async () => {
    const client = await connect(await serve({ provider }), { provider });
    await untilFabric(client);
    client.connection.pause();
    const round = client.round();
    while (client.borrowedCount > 0) await setImmediate();
    using _time = setInterval(() => pass(1), 10);
    while (pool.out.size > 0 || useOf(client).transport !== "tcp") await setImmediate();
    client.connection.resume();
    expect(await round).toBeNull();
  });

  test("two large fragments are under way at once, and the largest payloads take the lane", async () => {
    const client = await connect(await serve({ provider }), { provider });
    await untilFabric(client);
    const [{ connection }, beforeBytes, came] = [client, useOf(client).fabricBytes, [] as string[]];
    connection.onFrames = (frames) => {
      for (const { payload } of frames) {
        came.push(hash("sha1", payload));
        pool.release(payload);
      }
    };
    const payloads = [4096, 3844, 3844, 4096, 4096, 64, 4096].map((kibi) => randomBytes(kibi << 10));
    const send = (payload: Buffer): Promise<void> =>
      new Promise((resolve) => connection.send({ head: Buffer.alloc(1), payload: [payload] }, resolve));
    // A large payload brings back all credit.
    await Promise.all(payloads.slice(0, 1).map(send));
    while (came.length === 0 || pool.out.size > 0) await setImmediate();
    const held = vi.spyOn(FabricEndpoint.prototype, "fetch").mockReturnValue();
    const sent = Promise.all(payloads.slice(1).map(send));
    while (held.mock.calls.length < 2) await setImmediate();
    const [reader, calls] = [held.mock.contexts[0] as FabricEndpoint, [...held.mock.calls]];
    held.mockRestore();
    for (const words of calls) reader.fetch(...words);
    await sent;
    while (came.length < payloads.length) await setImmediate();
    expect(came).toEqual(payloads.map((payload) => hash("sha1", payload)));
    expect(useOf(client).fabricBytes - beforeBytes).toBeGreaterThanOrEqual(2 * Buffer.concat(payloads).length);
  });

  test("each end has a thread, and frames that wait for it come back when the stream ends", async () => {
    const { child, port } = await spawn({ provider });
    const client = await connect({ port }, { provider });
    await untilFabric(client);
    expect(laneThreadCount()).toBe(2);
    vi.spyOn(FabricEndpoint.prototype, "offer").mockReturnValue();
    const round = client.round();
    child.kill("SIGKILL");
    expect([(await round)?.code, client.borrowedCount]).toEqual(["UNREACHABLE", 0]);
    await expect.poll(laneThreadCount, { timeout: 60_000 }).toBe(0);
  });

  test("idle lanes close, and open again", async () => {
    const client = await connect(await serve({ provider }), { provider });
    await untilFabric(client);
    while (pool.out.size > 0) await setImmediate();
    pass(60);
    expect([checks.size, useOf(client).transport]).toEqual([0, `fabric ${provider}`]);
    await untilFabric(client);
  });

  test("a peer that stops or dies in a transfer holds up nobody, and leaves no file", async () => {
    const { child, port } = await spawn({ provider });
    const [client, other] = [await connect({ port }, { provider }), await connect(await serve({ provider }), { provider })];
    await untilFabric(client);
    const files = mappedFiles(child.pid);
    expect(files).toHaveLength(provider === "shm" ? 4 : 0);
    child.kill("SIGTERM");
    await once(child, "message");
    for (let left = process.env["CFS_LONG"] === "1" ? 1000 : 30; left >= 0; left--) {
      const round = client.round(60);
      while (client.borrowedCount > 59 - (left % 8)) await setImmediate();
      child.kill("SIGSTOP");
      expect(await other.round(4)).toBeNull();
      child.kill(left > 0 ? "SIGCONT" : "SIGKILL");
      expect((await round)?.code).toBe(left > 0 ? undefined : "UNREACHABLE");
    }
    expect(client.borrowedCount).toBe(0);
    expect(files.filter((path) => existsSync(path))).toEqual([]);
    await untilFabric(other);
  });
});

describe("a hostile peer", () => {
  /** It agrees on a provider, and then uses the bare stream. */
  async function intrude(port: number, provider: Provider = "shm") {
    const choice = await choose({ provider }, clock);
    let marker: Uint8Array = new Uint8Array(0);
    choice.join = ({ stream, ownHello, peerHello }) => {
      marker = hash("sha256", `${ownHello}\n${peerHello}`, "buffer").subarray(0, markerBytes);
      return { connection: stream, use: () => expect.unreachable() };
    };
    const stream = await transportOf(choice, new StrictPool()).connect({ host: "127.0.0.1", port }, { timeoutMs: 60_000 });
    stream.onFrames = () => {};
    stack.defer(() => stream.close());
    return { stream, marker };
  }

  const bulk: Frame = { head: Buffer.alloc(0), payload: [Buffer.alloc(4 << 20)] };
  const empty: Frame = { ...bulk, payload: [] };

  test.each<[string, (Frame | [ControlKind, number, Frame["payload"]?])[]]>([
    ["wrong length", [["offer", 2 ** 40]]],
    ["an offer and a payload", [["offer", 70_000], bulk]],
    ["without credit", [["offer", 70_000], empty, bulk, bulk]],
    ["nobody misses", [["offer", 70_000], empty, ["resent", 0, bulk.payload]]],
    ["wrong payload", [["credit", 1, bulk.payload]]],
  ])("loses its connection: %s", async (text, steps) => {
    const { stream, marker } = await intrude((await serve({})).port);
    for (const step of steps)
      stream.send(Array.isArray(step) ? { head: encodeControl(marker, step[0], step[1]), payload: step[2] ?? [] } : step);
    expect((await new Promise<CfsError | null>((resolve) => (stream.onClosed = resolve)))?.message).toContain(text);
  });

  /** Reads the probe of a new lane without its key. */
  async function overhear(port: number): Promise<Buffer> {
    const { stream, marker } = await intrude(port, "tcp");
    const bodyOf = (kind: ControlKind): Promise<Buffer> =>
      new Promise((resolve) => {
        stream.onFrames = (frames) => {
          for (const control of frames.map(({ head }) => decodeControl(marker, head)))
            if (control?.kind === kind) resolve(Buffer.from(control.body));
        };
      });
    const reader = openEndpoint({ provider: "tcp", host: "127.0.0.1", name: "", key: new Uint8Array(0), windowBytes: 0 }, () => {});
    stack.defer(() => reader.close());
    stream.send({ ...bulk, payload: [Buffer.alloc(70_000)] });
    reader.connect((await bodyOf("open")).subarray(keyBytes));
    stream.send({ head: encodeControl(marker, "accept", 1, reader.address), payload: [] });
    const seen = Buffer.alloc(probeBytes);
    reader.fetch(await bodyOf("probe"), seen);
    await expect(async () => {
      while (reader.takeNews().fetchedCount === 0) await setImmediate();
    }).rejects.toThrow("wrong bytes");
    return seen;
  }

  test("sees nothing in clear without the key, and each lane has another key", async () => {
    const { port } = await serve({});
    const [one, other] = [await overhear(port), await overhear(port)];
    expect([one.includes("probeprobe"), one.equals(other)]).toEqual([false, false]);
  });

  test("cannot make the server read from the endpoint of somebody else", async () => {
    const { stream, marker } = await intrude((await serve({})).port);
    const node = `fi_ns://cfs-fabric-${String(process.pid).padStart(32, "0")}`;
    const victim = new FabricEndpoint({ provider: "shm", node, key: new Uint8Array(0), windowBytes: 4096 }, () => {});
    stack.defer(() => victim.close());
    stream.send({ head: encodeControl(marker, "open", 1, victim.address), payload: [] });
    const answer = await new Promise(
      (resolve) => (stream.onFrames = ([frame]) => resolve(frame && decodeControl(marker, frame.head)?.kind)),
    );
    expect(answer).toBe("failed");
  });
});
