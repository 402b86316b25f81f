/** Clients that may not, that talk nonsense, or that take too much. Needs root. */
import { once } from "node:events";
import { chmodSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import type { Socket } from "node:net";
import { beginCall, programs, sealRecord } from "@cfs/nfs/testing";
import { freePort } from "@cfs/testkit";
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { isLong, seed, whySkipped } from "../settings.ts";
import { encode, RawClient, withMode, withSize } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";
import { op, openSession } from "./raw-session.ts";
import { patiently, Site } from "./site.ts";
import type { Service } from "./site.ts";

let site: Site;
let gateway: Service;
let client: RawClient;
let metricsPort: number;
const anonymous: Field[] = [0n, 0n];

async function start(): Promise<void> {
  site = new Site();
  metricsPort = await freePort();
  chmodSync(site.directory("files"), 0o777);
  const shares = [
    { name: "directory", directory: "files", durability: "memory" },
    { name: "sealed", directory: "files", "read-only": true, squash: "none" },
    { name: "memory", metadata: "ram" },
    { name: "guests", metadata: "ram", allow: ["127.0.1.0/24"], squash: "all", "anonymous-uid": 7, "anonymous-gid": 8 },
  ];
  gateway = await site.gateway({ metrics: metricsPort, "max-connections": 10_050, stores: { ram: { type: "memory" } }, shares });
  client = await RawClient.connect(gateway);
}

async function metric(name: string): Promise<number> {
  const text = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
  return Number(
    text
      .split("\n")
      .find((line) => line.startsWith(`cfs_nfs_${name} `))
      ?.split(" ")[1],
  );
}

async function sockets(count: number): Promise<Socket[]> {
  const opened = Array.from({ length: count }, () => connect({ port: gateway.port, host: "127.0.0.1" }).on("error", () => undefined));
  onTestFinished(() => opened.forEach((socket) => socket.destroyed || socket.resetAndDestroy()));
  await Promise.all(opened.map((socket) => once(socket, "connect")));
  return opened;
}

/** Valid arguments by program, version and procedure. */
function samplesOf(top: string, file: string): [number, number, number, Field[]][] {
  const change = [1, 0o666, 1, 65_534, 0, 1, 9n, 2, 1n, 1];
  const v3: Record<number, Field[]> = {
    2: [file, ...change, 0],
    3: [top, "a"],
    6: [file, 0n, 9],
    7: [file, 0n, 1, 0, "a"],
    8: [top, "a", 0, ...change],
    9: [top, "b", ...change],
    10: [top, "b", ...change, "a"],
    11: [top, "a", 7, ...change],
    12: [top, "a"],
    13: [top, "b"],
    14: [top, "b", top, "a"],
    15: [file, top, "a"],
    17: [top, 0n, 0n, 999, 999],
  };
  const lock = ["host", file, "owner", 1, 5n, 5n];
  const v4: Field[][] = [
    [top, 6, 5, "a", "b", 0, ""],
    [file, 9, 2, 0xffff_ffff, 0x20_ffff],
    [file, 13, 1, 0n, 1n, 0n, "a"],
    [top, 16],
    [top, 18, 0, 3, 0, 0n, "a", 1, 0, 0, "", 0, "a"],
    [file, 25, ...anonymous, 0n, 9],
    [top, 26, 0n, 0n, 999, 999, 1, 0xffff],
    [file, 34, ...anonymous, 2, 0x10, 1 << 22, 24, 9n, 1, 5n, 5],
    [file, 38, ...anonymous, 0n, 0, "a"],
  ];
  return [
    ...Object.entries(v3).map(([number, fields]): [number, number, number, Field[]] => [programs.nfs, 3, Number(number), fields]),
    ...v4.map((fields): [number, number, number, Field[]] => [programs.nfs, 4, 1, fields]),
    [programs.nlm, 4, 1, ["", 1, ...lock]],
    [programs.nlm, 4, 2, ["", 0, 1, ...lock, 0, 1]],
    [programs.nlm, 4, 4, ["", ...lock]],
    [programs.mount, 3, 1, ["memory/a"]],
  ];
}

async function fuzz(share: string): Promise<void> {
  const top = await client.mkdir(await client.mount(share), "fuzz");
  const file = await client.create(top, "file");
  const session = await openSession(client.rpc);
  const edit = fc.record({
    at: fc.nat(16),
    number: fc.oneof(fc.nat(60), fc.nat(3), fc.nat(0xffff_ffff), fc.constant(0xffff_ffff)),
    bigint: fc.oneof(
      fc.bigInt(0n, 2n ** 64n - 1n),
      fc.constantFrom(2n ** 53n - 2n, 2n ** 53n - 1n, 2n ** 52n, 2n ** 63n, 2n ** 64n - 1n, 5000n),
    ),
    string: fc.constantFrom("", ".", "..", "../x", "a\0", "a", "b", "x".repeat(255), "x".repeat(5000), file),
  });
  const calls = fc.tuple(fc.constantFrom(...samplesOf(top, file)), fc.array(edit, { maxLength: 2 }));
  for (const [[program, version, procedure, valid], edits] of fc.sample(calls, { seed, numRuns: isLong ? 20_000 : 2000 })) {
    const fields = valid.map((field, index) => edits.find(({ at }) => at % valid.length === index)?.[typeof field as "number"] ?? field);
    const calling =
      program === programs.nfs && version === 4
        ? session.run(String(fields[0]), ...fields.slice(1))
        : client.rpc.call(program, version, procedure, encode(...fields));
    // Only GARBAGE_ARGS may reject a call.
    await calling.catch((reason: unknown) => expect(String(reason), `seed ${seed}: ${gateway.log}`).toContain("(4)"));
  }
  await client.commit(file);
}

describe.skipIf(whySkipped("NFS") !== null)("a gateway", () => {
  beforeAll(start);
  afterAll(() => site[Symbol.asyncDispose]());

  test("checks the address in every call, and shows a client only its own shares and mounts", async () => {
    using guest = await RawClient.connect(gateway, 1000, "127.0.1.2");
    using stranger = await RawClient.connect(gateway, 0, "127.0.2.2");
    const top = await client.mount("memory");
    await expect(guest.mount("memory")).rejects.toThrow("ACCES");
    await expect(openSession(stranger.rpc)).rejects.toThrow("ACCES");
    expect(await guest.status("GETATTR", top)).toBe("ACCES");
    expect(await guest.stat(await guest.create(await guest.mount("guests"), "file"))).toMatchObject({ uid: 7, gid: 8 });
    expect(await client.stat(await client.create(top, "file"))).toMatchObject({ uid: 65_534, gid: 65_534 });
    for (const procedure of [2, 5])
      expect((await guest.rpc.call(programs.mount, 3, procedure, encode())).rest.toString().match(/[a-z]+/g)).toEqual(["guests"]);
    expect(await metric('calls_total{program="nfs3",procedure="GETATTR",status="ACCES"}')).toBe(1);
    const listed = await site.cfs("gateway", "nfs", "clients", "--listen", String(gateway.port));
    expect(listed).toMatch(/^127\.0\.1\.2 +1 .* guests$/m);
    const report = await site.cfs("gateway", "nfs", "disconnect", "127.0.1.2", "--listen", String(gateway.port), "--json");
    expect(JSON.parse(report)).toMatchObject({ connections: 1, mounts: ["guests"] });
    await expect(guest.mount("guests")).rejects.toThrow();
  });

  test("allows no escape through a setuid file from an unprivileged port", async () => {
    using liar = await RawClient.connect(gateway, 1000);
    for (const share of ["directory", "memory"]) {
      const top = await liar.mkdir(await liar.mount(share), "set-id");
      const file = await liar.create(top, "shell", 0o6755);
      expect((await liar.stat(file)).mode).toBe(0o755);
      for (const handle of [file, top]) await liar.call("SETATTR", handle, ...withMode(0o6711), 0);
      expect([(await liar.stat(file)).mode, (await liar.stat(top)).mode]).toEqual([0o711, 0o6711]);
    }
  });

  test("allows no escape through /proc below a share", async () => {
    // A mount namespace would keep the mounts of other tests alive after their umount.
    await site.must("mount", "-t", "proc", "proc", site.directory("chroot/proc"));
    const confined = await site.gateway({ shares: [{ name: "chroot", directory: "chroot" }] });
    using other = await RawClient.connect(confined);
    expect(await other.status("LOOKUP", await other.mount("chroot"), "proc")).toBe("ACCES");
  });

  test("allows no escape through the key of its handles", async () => {
    await expect(site.gateway({ shares: [{ name: "home", directory: "." }] })).rejects.toThrow("keep the state outside");
  });

  test("changes nothing in a read-only share", async () => {
    await client.create(await client.mount("directory"), "file");
    const top = await client.mount("sealed");
    const file = await client.lookup(top, "file");
    const calls: [string, ...Field[]][] = [
      ["WRITE", file, 0n, 1, 0, "x"],
      ["SETATTR", file, ...withMode(0), 0],
      ["CREATE", top, "file", 0, ...withSize(0n)],
      ["MKDIR", top, "x", ...withMode(0)],
      ["REMOVE", top, "file"],
      ["RENAME", top, "file", top, "x"],
      ["LINK", file, top, "x"],
    ];
    for (const call of calls) expect(await client.status(...call)).toBe("ROFS");
    expect((await (await openSession(client.rpc)).run(file, op.write, ...anonymous, 0n, 0, "x")).status).toBe("ROFS");
  });

  test("keeps the order of a session, and share reservations", async () => {
    const top = await client.mount("memory");
    const file = await client.create(top, "reserved");
    const session = await openSession(client.rpc);
    const status = async (...call: Parameters<typeof session.run>): Promise<string> => (await session.run(...call)).status;
    expect(await status(file, op.open, 0, 1, 2, 0n, "one", 0, 4)).toBe("OK");
    expect(await status(file, op.open, 0, 2, 0, 0n, "two", 0, 4)).toBe("SHARE_DENIED");
    expect(await status(file, op.write, 1n, 1n, 0n, 0, "x")).toBe("BAD_STATEID");
    for (const [step, expected] of [
      [0, "OK"],
      [-1, "OK"],
      [0, "NOENT"],
      [1, "SEQ_MISORDERED"],
    ] as const) {
      session.sequence += step;
      expect(await status(top, op.remove, "reserved")).toBe(expected);
    }
  });

  test.each(["directory", "memory"])("answers damaged calls to a %s share", { timeout: 900_000 }, async (share) => {
    await fuzz(share);
    expect(gateway.log).not.toContain('"error"');
  });

  test("closes a connection with an oversized or senseless record", async () => {
    for (const bytes of ["\u00ff\u00ff\u00ff\u00ff", "GET / HTTP/1.1\r\n", "\u0080\0\0\0"]) {
      for (const socket of await sockets(1))
        await Promise.all([once(socket.resume(), "close"), Promise.resolve(socket.write(bytes, "latin1"))]);
    }
    expect(await client.status("GETATTR", await client.mount("memory"))).toBe("OK");
  });

  test("serves others beside 10,000 idle connections, slow readers and slow writers", async () => {
    const file = await client.create(await client.mount("memory"), "large");
    await client.write(file, 0, "x".repeat(1 << 20), 2);
    const descriptors = Number(/open files +(\d+)/.exec(readFileSync("/proc/self/limits", "utf8"))?.[1]);
    for (let count = 0; count < Math.min(10_100, descriptors - 1000); count += 100) await sockets(100);
    await expect.poll(() => metric("evicted_connections_total"), patiently).toBeGreaterThan(0);
    const read = beginCall({ xid: 1, program: programs.nfs, version: 3, procedure: 6, credentials: null })
      .string(file)
      .u64(0)
      .u32(1 << 20);
    for (const socket of await sockets(12)) socket.pause().write(sealRecord(read).text().repeat(2000), "latin1");
    for (const socket of await sockets(400)) socket.write("\u0080\u0010\0\0begun", "latin1");
    await expect.poll(() => gateway.log, patiently).toContain("memory is short");
    using late = await RawClient.connect(gateway);
    expect(await late.read(file)).toHaveLength(1 << 20);
    expect(await client.status("GETATTR", await client.mount("memory"))).toBe("OK");
    expect(await metric("buffer_bytes")).toBeLessThan(258 << 20);
    console.log(/VmHWM.*/.exec(readFileSync(`/proc/${gateway.pid}/status`, "utf8"))?.[0]);
  });

  test("holds no buffer afterwards, and stops in order", async () => {
    await expect.poll(() => metric("buffer_bytes"), patiently).toBe(0);
    expect(await gateway.stop()).toBe(0);
  });
});
