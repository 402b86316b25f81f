/** The rules of NFS 4.2 and of layouts that Linux never puts to the test. Needs root. */
import { chmodSync } from "node:fs";
import { offerTicket } from "@cfs/native";
import { XdrReader } from "@cfs/nfs/testing";
import { freePort, Kdc, whyNoKdc } from "@cfs/testkit";
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { isLong, seed, whySkipped } from "../settings.ts";
import { GssClient } from "./gss-client.ts";
import { encode, RawClient } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";
import { op, openSession, resultOf } from "./raw-session.ts";
import type { RawSession } from "./raw-session.ts";
import { patiently, Site } from "./site.ts";
import type { Service } from "./site.ts";

const shares = ["directory", "disk", "cluster"];
const anonymous = { fixed: "\0".repeat(16) };
const toTheEnd = 2n ** 64n - 1n;
const content = "x".repeat(256 << 10);
let site: Site;
let kdc: Kdc | null = null;
let gateway: Service;
let metricsPort: number;
let client: RawClient;
let session: RawSession;
let fileCount = 0;

async function connect(): Promise<void> {
  client = await RawClient.connect(gateway);
  session = Object.assign(await openSession(client.rpc), { minorVersion: 2 });
}

async function start(): Promise<void> {
  site = new Site();
  chmodSync(site.directory("files"), 0o777);
  if (whyNoKdc() === null) kdc = await Kdc.start();
  for (const [name, value] of Object.entries(kdc?.env ?? {})) vi.stubEnv(name, (site.env[name] = value));
  gateway = await site.gateway({
    keytab: await kdc?.keytab("nfs/gateway"),
    pnfs: true,
    metrics: (metricsPort = await freePort()),
    stores: { disk: { type: "disk", path: "store" }, cluster: { type: "cluster", server: `127.0.0.1:${(await site.server()).port}` } },
    shares: [
      ...shares.map((name) => ({
        name,
        squash: "none",
        sec: "sys",
        ...(name === "directory" ? { directory: "files" } : { metadata: name }),
      })),
      { name: "sealed", metadata: "cluster", squash: "none", sec: "sys", "read-only": true },
    ],
  });
  await connect();
}

async function newFile(share: string, data = content, mode = 0o640): Promise<string> {
  const file = await client.create(await client.mount(share), `file${++fileCount}`, mode);
  await client.write(file, 0, data, 2);
  return file;
}

async function statusesOf(file: string, ...operations: Field[][]): Promise<string> {
  const statuses: string[] = [];
  for (const operation of operations) statuses.push((await session.run(file, ...operation)).status);
  return statuses.join(" ");
}

async function asUser<T>(groups: number[], work: () => Promise<T>): Promise<T> {
  const { credentials } = client.rpc;
  client.rpc.credentials = { uid: 7, gid: 7, groups };
  return work().finally(() => (client.rpc.credentials = credentials));
}

async function clone(source: string, target: string, ...range: bigint[]): Promise<string> {
  return (await session.send([op.putHandle, source], [op.saveHandle], [op.putHandle, target], [op.clone, anonymous, anonymous, ...range]))
    .status;
}

async function open(file: string): Promise<Field> {
  return { fixed: (await resultOf(session, file, op.open, 0, 1, 0, 0n, "opener", 0, 4)).fixed(16) };
}

const layoutGet = (state: Field, mode = 1, type = 4, bytesMax = 4096): Field[] => [
  op.layoutGet,
  0,
  type,
  mode,
  0n,
  toTheEnd,
  0n,
  state,
  bytesMax,
];

async function layoutOf(file: string, opened: Field): Promise<{ state: Field; device: Field; names: string[] }> {
  const reply = await resultOf(session, file, ...layoutGet(opened));
  const [, state, , body] = [reply.bool(), reply.fixed(16), reply.skip(28), new XdrReader(reply.bytes())];
  const [, device] = [body.skip(16), body.fixed(16), body.skip(24)];
  return { state: { fixed: state }, device: { fixed: device }, names: [body.string(), body.string(), body.string()] };
}

const metrics = async (): Promise<string> => (await fetch(`http://127.0.0.1:${metricsPort}/metrics`)).text();
const changes: Field[][] = [
  [op.allocate, anonymous, 0n, 1n],
  [op.deallocate, anonymous, 0n, 1n],
  [op.setXattr, 0, "a", "b"],
  [op.removeXattr, "a"],
];

describe.skipIf(whySkipped("NFS") !== null)("NFS 4.2", () => {
  beforeAll(start);
  afterAll(() => kdc?.[Symbol.asyncDispose]());
  afterAll(() => site[Symbol.asyncDispose]());

  test("holes, reserved space and attributes survive kill -9 without a COMMIT", async () => {
    const files: [large: string, small: string][] = [];
    for (const share of shares) files.push([await newFile(share), await newFile(share, "small")]);
    for (const [large, small] of files) {
      await resultOf(session, small, op.setXattr, 0, "\u00ff", "\0\u00fe");
      await resultOf(session, small, op.allocate, anonymous, 0n, 70_000n);
      await resultOf(session, large, op.deallocate, anonymous, 0n, 65_536n);
    }
    await gateway.crash();
    await connect();
    for (const [large, small] of files) {
      expect(await client.read(large)).toBe("\0".repeat(65_536) + content.slice(65_536));
      expect(await client.read(small)).toBe("small".padEnd(70_000, "\0"));
      expect((await resultOf(session, small, op.getXattr, "\u00ff")).string()).toBe("\0\u00fe");
      const [data, hole] = [
        await resultOf(session, large, op.seek, anonymous, 0n, 0),
        await resultOf(session, large, op.seek, anonymous, 65_536n, 1),
      ];
      expect([data.bool(), data.u64(), hole.bool(), hole.u64()]).toEqual([false, 65_536, true, content.length]);
    }
  });

  test.each(shares)("%s: wrong ranges, names and users get their errors", async (share) => {
    const file = await newFile(share);
    const ranges = [
      [op.seek, anonymous, toTheEnd, 0],
      [op.seek, anonymous, 0n, 2],
      [op.allocate, anonymous, 0n, 0n],
      [op.allocate, anonymous, 1n, toTheEnd],
    ];
    expect(await statusesOf(file, ...ranges, [op.copy], [76])).toBe("NXIO UNION_NOTSUPP INVAL FBIG NOTSUPP OP_ILLEGAL");
    const set = (how: number, name: string, value = ""): Field[] => [op.setXattr, how, name, value];
    expect(await statusesOf(file, set(2, "a"), set(1, "a"), set(1, "a"), set(0, "b"), [op.getXattr, "c"])).toBe(
      "NOXATTR OK EXIST OK NOXATTR",
    );
    expect(await statusesOf(file, set(0, "a\0"), set(0, "a".repeat(251)), set(0, "a", content))).toBe("INVAL NAMETOOLONG XATTR2BIG");
    for (const [cookie, name] of ["a", "b"].entries()) {
      const page = await resultOf(session, file, op.listXattrs, BigInt(cookie), 24);
      expect([page.u64(), page.u32(), page.string(), page.bool()]).toEqual([cookie + 1, 1, name, name === "b"]);
    }
    const reads = [
      [op.getXattr, "a"],
      [op.listXattrs, 0n, 99],
      [op.seek, anonymous, 0n, 0],
    ];
    expect(await asUser([], () => statusesOf(file, ...reads, ...changes))).toMatch(/^(ACCES ?){7}$/);
  });

  test("keeps the key of the handles, read-only shares and NFS 4.1 as they were", async () => {
    const top = await client.mount("sealed");
    expect((await resultOf(session, top, op.listXattrs, 0n, 999)).u64()).toBe(0);
    expect(await statusesOf(top, [op.getXattr, "trusted.cfs.nfs-key"])).toBe("NOXATTR");
    const file = await newFile("cluster");
    expect(await statusesOf(await client.lookup(top, `file${fileCount}`), ...changes)).toBe("ROFS ROFS ROFS ROFS");
    expect((await (await openSession(client.rpc)).run(file, op.seek, anonymous, 0n, 0)).status).toBe("OP_ILLEGAL");
  });

  test("a cluster clones, and a store says that it cannot", async () => {
    const [source, target, stored] = [await newFile("cluster"), await newFile("cluster", "", 0o666), await newFile("disk")];
    expect(await asUser([], () => clone(source, target, 0n, 0n, 0n))).toBe("ACCES");
    expect([await clone(source, target, 4096n, 0n, 1n << 18n), await clone(source, source, 0n, 4096n, 0n)]).toEqual(["INVAL", "INVAL"]);
    expect([await clone(source, stored, 0n, 0n, 0n), await clone(stored, stored, 0n, 4096n, 4096n)]).toEqual(["XDEV", "NOTSUPP"]);
    expect([await clone(source, target, 8192n, 4096n, 0n), await client.read(target)]).toEqual([
      "OK",
      "\0".repeat(4096) + content.slice(8192),
    ]);
  });

  test("a layout is for reading, has the ids of its caller, and ends with the file", async () => {
    await expect.poll(metrics, patiently).toContain("cfs_nfs_pnfs_gateways 1");
    const [file, local] = [await newFile("cluster"), await newFile("directory")];
    const opened = await open(file);
    const wrong = [layoutGet(opened, 2), layoutGet(opened, 3), layoutGet(opened, 1, 1), layoutGet(opened, 1, 4, 8), layoutGet(anonymous)];
    expect(await statusesOf(file, ...wrong)).toBe("LAYOUTUNAVAILABLE BADIOMODE UNKNOWN_LAYOUTTYPE TOOSMALL BAD_STATEID");
    expect(await statusesOf(local, layoutGet(await open(local)))).toBe("LAYOUTUNAVAILABLE");
    expect(await asUser([], () => statusesOf(file, layoutGet(opened)))).toBe("LAYOUTUNAVAILABLE");
    const { state, names } = await asUser([5, 0], () => layoutOf(file, opened));
    expect(names).toEqual([file, "7", "0"]);
    expect(await statusesOf(file, [op.read, state, 0n, 1], layoutGet(state), [op.close, 0, opened], layoutGet(state))).toBe(
      "BAD_STATEID OK OK BAD_STATEID",
    );
    expect(await metrics()).toMatch(/^cfs_nfs_layouts_total [1-9]/m);
  });

  test.runIf(whyNoKdc() === null)("a caller with Kerberos gets no layout", async () => {
    const file = await newFile("cluster", content, 0o644);
    using gss = new GssClient(gateway);
    await gss.login(await offerTicket("nfs@gateway", { cache: (await kdc?.login("root"))?.KRB5CCNAME }));
    const own = await openSession(gss);
    const opened = await resultOf(own, file, op.open, 0, 1, 0, 0n, "opener", 0, 4);
    expect((await own.run(file, ...layoutGet({ fixed: opened.fixed(16) }))).status).toBe("LAYOUTUNAVAILABLE");
    expect(await statusesOf(file, layoutGet(await open(file)))).toBe("OK");
  });

  test("answers damaged calls", { timeout: 900_000 }, async () => {
    const files = [await newFile("cluster"), await newFile("disk"), await newFile("directory")] as const;
    const opened = await open(files[0]);
    const { state, device } = await layoutOf(files[0], opened);
    const errors = [0n, 1n, state, 1, device, 6, 25];
    const report = encode(1, ...errors, 0).text();
    const valid = [
      ...changes,
      [op.seek, anonymous, 0n, 0],
      [op.clone, anonymous, anonymous, 0n, 8192n, 4096n],
      [op.getXattr, "a"],
      [op.listXattrs, 0n, 99],
      layoutGet(opened),
      [op.deviceInfo, device, 4, 999, 0],
      [op.layoutError, ...errors],
      [op.layoutReturn, 0, 4, 2, 1, 0n, 1n, state, report],
    ];
    const edit = fc.record({
      at: fc.integer({ min: 1, max: 8 }),
      number: fc.oneof(fc.nat(5), fc.nat(0xffff_ffff)),
      // A length in between would fill the disk of the machine.
      bigint: fc.oneof(fc.bigInt(0n, 300_000n), fc.bigInt(2n ** 53n, toTheEnd)),
      string: fc.oneof(
        fc.string({ unit: "binary-ascii" }),
        fc.nat(report.length).map((length) => report.slice(0, length)),
      ),
    });
    const calls = fc.tuple(fc.constantFrom(...files), fc.constantFrom(...valid), fc.array(edit, { maxLength: 3 }), fc.nat(30));
    const statuses = new Set<string>();
    for (const [file, fields, edits, cut] of fc.sample(calls, { seed, numRuns: isLong ? 20_000 : 1000 })) {
      const damaged = fields.map((field, index) => edits.find(({ at }) => at === index)?.[typeof field as "number"] ?? field);
      statuses.add((await session.send([op.putHandle, file], [op.saveHandle], damaged.slice(0, 1 + cut))).status);
    }
    expect([...statuses]).toEqual(expect.arrayContaining(["OK", "BADXDR", "INVAL"]));
    expect(gateway.log).not.toContain('"error"');
    expect(await statusesOf(files[0], [op.layoutError, ...errors], layoutGet(opened))).toBe("OK LAYOUTUNAVAILABLE");
  });
});
