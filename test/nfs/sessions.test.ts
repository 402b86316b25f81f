/** The rules of NFS 4.1 (RFC 8881) that the client of Linux never puts to the test. Needs root. */
import { mkdirSync, readFileSync, rmdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { XdrReader } from "@cfs/nfs/testing";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { encode, RawClient, withMode } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";
import { beginSession, channel, compound, op, openSession } from "./raw-session.ts";
import type { Outcome, RawSession } from "./raw-session.ts";
import { Site } from "./site.ts";
import type { Service } from "./site.ts";

const [reading, writing, both] = [1, 2, 3];
const anonymous: Field[] = [0n, 0n];
let site: Site;
let gateway: Service;
let client: RawClient;
let top: string;

const opening = (access: number, deny = 0, owner = "owner"): Field[] => [op.open, 0, access, deny, 0n, owner, 0, 4];
const reclaiming = (access: number, deny = 0): Field[] => [op.open, 0, access, deny, 0n, "owner", 0, 1, 0];
const locking = (type: number, opened: Field): Field[] => [op.lock, type, 0, 0n, 9n, 1, 0, opened, 0, 0n, "locker"];
const exchange = (name: string, flags = 0): Promise<Outcome> => compound(client.rpc, [op.exchangeId, 1n, name, flags, 0, 0]);
const recordsPath = (): string => join(site.base, `state/locks-${gateway.port}.json`);

/** Checks the status, and returns what follows it in the reply to `run`. */
async function answers(status: string, calling: Promise<Outcome>): Promise<XdrReader> {
  const outcome = await calling;
  expect.soft(outcome.status).toBe(status);
  outcome.reply.skip(Math.min(52, outcome.reply.rest.length));
  return outcome.reply;
}

async function open(session: RawSession, file: string, access: number, deny = 0): Promise<Field> {
  return { fixed: (await answers("OK", session.run(file, ...opening(access, deny)))).fixed(16) };
}

function actAs(uid: number): void {
  client.rpc.credentials = { uid, gid: uid, groups: [] };
}

async function restart(signal: NodeJS.Signals, records?: object): Promise<void> {
  client[Symbol.dispose]();
  await gateway.stop(signal);
  if (records !== undefined) writeFileSync(recordsPath(), JSON.stringify(records));
  client = await RawClient.connect(await gateway.start());
}

describe.skipIf(whySkipped("NFS") !== null)("NFS 4.1", () => {
  beforeAll(async () => {
    site = new Site();
    const shares = [{ name: "files", directory: site.directory("files"), squash: "none" }];
    gateway = await site.gateway({ state: "state", lease: "600s", shares });
    client = await RawClient.connect(gateway);
    top = await client.mount("files");
  });
  afterAll(async () => {
    client[Symbol.dispose]();
    await site[Symbol.asyncDispose]();
  });

  test("opens files when it cannot record the client, but gives no share reservation", async () => {
    const [session, file] = [await openSession(client.rpc), await client.create(top, "unrecorded")];
    mkdirSync(recordsPath());
    await answers("IO", session.run(file, ...opening(reading, writing)));
    await answers("OK", session.run(file, op.close, 0, await open(session, file, reading)));
    rmdirSync(recordsPath());
    expect(gateway.log).toContain("cannot record its clients");
  });

  test("keeps a share reservation over a restart, and ends the grace period when its client is back", async () => {
    const file = await client.create(top, "reserved");
    const first = await beginSession(client.rpc, "holder");
    await answers("GRACE", first.run(file, ...opening(reading)));
    await answers("OK", first.send([op.reclaimComplete, 0]));
    await answers("NO_GRACE", first.run(file, ...reclaiming(reading)));
    await open(first, file, reading, writing);
    const idle = await openSession(client.rpc, "idle");
    await answers("OK", idle.run(file, op.close, 0, await open(idle, file, reading)));
    await restart("SIGTERM");
    const [holder, other] = [await beginSession(client.rpc, "holder"), await beginSession(client.rpc, "other")];
    await answers("NO_GRACE", other.run(file, ...reclaiming(writing)));
    await answers("OK", other.send([op.reclaimComplete, 0]));
    await answers("GRACE", other.run(file, ...opening(writing)));
    await answers("GRACE", other.run(file, op.write, ...anonymous, 0n, 0, "x"));
    await answers("OK", holder.run(file, ...reclaiming(reading, writing)));
    await answers("OK", holder.send([op.reclaimComplete, 0]));
    await answers("NO_GRACE", holder.run(file, ...reclaiming(reading)));
    await answers("SHARE_DENIED", other.run(file, ...opening(writing)));
    await open(other, file, reading);
    expect(JSON.parse(readFileSync(recordsPath(), "utf8"))).toMatchObject({ clients: ["nfs4 holder", "nfs4 other"] });
  });

  test("makes a session for a client that offers callbacks with Kerberos", async () => {
    const { reply } = await exchange("offers");
    const callbacks = [2, 6, 1, "a", "b", 0];
    const request = [op.createSession, reply.bigint(), reply.u32(), 0, ...channel, ...channel, 0, ...callbacks];
    expect((await compound(client.rpc, request)).status).toBe("OK");
  });

  test("binds a client to the user who made it", async () => {
    const { reply } = await exchange("mine");
    const [id, number] = [reply.bigint(), reply.u32()];
    const create = (step: number): Promise<Outcome> =>
      compound(client.rpc, [op.createSession, id, number + step, 0, ...channel, ...channel, 0, 0]);
    actAs(1000);
    await answers("CLID_INUSE", create(0));
    actAs(0);
    const fixed = (await create(0)).reply.fixed(16);
    await answers("OK", exchange("mine", 0x4000_0000));
    actAs(1000);
    await answers("PERM", exchange("mine", 0x4000_0000));
    await answers("CLID_INUSE", exchange("mine"));
    await answers("OK", compound(client.rpc, [op.destroySession, { fixed }]));
    expect.soft((await exchange("mine")).reply.bigint()).not.toBe(id);
    actAs(0);
    await answers("STALE_CLIENTID", create(1));
  });

  test("lets a state id stand for the permissions of its opener only", async () => {
    const [session, file] = [await openSession(client.rpc), await client.create(top, "private", 0o666)];
    actAs(1000);
    const state = await open(session, file, both);
    for (const [mode, uid, read, write] of [
      [0o600, 1000, "OK", "OK"],
      [0o600, 1001, "ACCES", "ACCES"],
      [0o644, 1001, "OK", "ACCES"],
    ] as const) {
      actAs(0);
      await client.call("SETATTR", file, ...withMode(mode), 0);
      actAs(uid);
      await answers(read, session.run(file, op.read, state, 0n, 1));
      await answers(write, session.run(file, op.write, state, 0n, 0, "x"));
      expect.soft((await session.run(file, op.setAttributes, state, 1, 1 << 4, 8, 0n)).status).toBe(write);
    }
    actAs(0);
  });

  test("answers opens and locks exactly", async () => {
    const [session, other, file] = [await openSession(client.rpc), await openSession(client.rpc), await client.create(top, "locked")];
    const state = await open(session, file, writing, reading);
    await answers("SHARE_DENIED", session.run(file, ...opening(reading)));
    await answers("OPENMODE", session.run(file, ...locking(1, state)));
    await answers("OK", session.run(file, ...locking(2, state)));
    const held = await answers("DENIED", other.run(file, op.testLock, 1, 0n, 1n, 0n, "asker"));
    expect.soft(held.rest.toString("latin1")).toBe(encode(0n, 9n, 2, session.clientId, "locker").text());
    // That id alone gives no session.
    await answers("SEQ_MISORDERED", compound(client.rpc, [op.createSession, session.clientId, 1, 0, ...channel, ...channel, 0, 0]));
    for (const [wish, ...delegation] of [
      [0, 0],
      [0x100, 3, 3],
      [0x400, 3, 0],
      [0x500, 3, 7],
    ] as const) {
      const reply = await answers("OK", other.run(file, ...opening(writing | wish)));
      reply.skip(44);
      expect.soft(reply.rest.toString("latin1")).toBe(encode(...delegation).text());
    }
  });

  test("keeps the limits of sessions", async () => {
    const first = await openSession(client.rpc, "many");
    for (let count = 1; count < 4; count++) await beginSession(client.rpc, "many");
    await expect.soft(beginSession(client.rpc, "many")).rejects.toThrow("NOSPC");
    await answers("OK", first.send([op.backChannel, 7, 2, 0, 1, 0, "host", 0, 0, 0], [op.putRoot]));
    await answers("NOENT", first.send([op.backChannel, 7, 1, 6, 1, "a", "b"]));
    for (const [wanted, given] of [
      [1, 1],
      [2, 2],
      [3, 1],
      [7, 2],
    ] as const) {
      const { reply } = await compound(client.rpc, [op.bindConnection, first.id, wanted, 0]);
      expect.soft([reply.fixed(16), reply.u32()]).toEqual([first.id.fixed, given]);
    }
    await answers("INVAL", exchange("flags", 4));
    for (const at of [1, 2, 4, 5]) await expect.soft(beginSession(client.rpc, "tiny", channel.with(at, 0))).rejects.toThrow("TOOSMALL");
    const small = await beginSession(client.rpc, "small", [0, 512, 8192, 120, 8, 1, 0]);
    await answers("REP_TOO_BIG_TO_CACHE", small.run(top, op.getAttributes, 1, 0xffff));
    await answers("REQ_TOO_BIG", small.run(top, op.lookup, "x".repeat(500)));
    // The refused request has not used its number.
    small.sequence--;
    await answers("NOENT", small.run(top, op.lookup, "x"));
  });

  test("answers calls on names and attributes exactly", async () => {
    const [session, file, empty] = [await openSession(client.rpc), await client.create(top, "plain"), await client.mkdir(top, "empty")];
    await answers("OK", session.run(file, op.getAttributes, 32, ...Array.from({ length: 32 }, () => 2)));
    await answers("INVAL", session.run(file, op.verify, 1, 1 << 11, 4, 0));
    expect.soft((await answers("OK", session.run(file, op.access, 0x3f))).u32()).toBe(0x2d);
    expect.soft((await answers("OK", session.run(top, op.access, 0x3f))).u32()).toBe(0x1f);
    await answers("SYMLINK", session.run(await client.make("SYMLINK", top, "link", ...withMode(0), "plain"), op.lookupParent));
    await answers("NAMETOOLONG", session.send([op.putRoot], [op.lookup, "x".repeat(512)]));
    for (const [status, cookie, bytesMax] of [
      ["BAD_COOKIE", 1n, 999],
      ["BAD_COOKIE", 2n, 999],
      ["TOOSMALL", 0n, 15],
      ["OK", 0n, 16],
    ] as const)
      await answers(status, session.run(empty, op.readDirectory, cookie, 0n, 0, bytesMax, 0));
  });

  test("takes owners as numbers, and as names of this machine", async () => {
    const [session, file] = [await openSession(client.rpc), await client.create(top, "owned")];
    for (const [name, status, id] of [
      ["77", "OK", 77],
      ["no-such-user@example.org", "BADOWNER", 77],
      ["root:x", "BADOWNER", 77],
      ["", "BADOWNER", 77],
      ["root@example.org", "OK", 0],
    ] as const) {
      await answers(status, session.run(file, op.setAttributes, ...anonymous, 2, 0, 0x30, encode(name, name).text()));
      expect.soft(await client.stat(file)).toMatchObject({ uid: id, gid: id });
    }
  });

  test("reads the records of 0.1.0", async () => {
    await restart("SIGKILL", { startCount: 3, clients: ["nfs4 old"] });
    const [session, file] = [await openSession(client.rpc), await client.create(top, "late")];
    expect((await session.run(file, ...opening(both))).status).toBe("GRACE");
    await openSession(client.rpc, "old");
    await answers("OK", session.run(file, ...locking(2, await open(session, file, both))));
  });
});
