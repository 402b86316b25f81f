/** What a gateway with a keytab takes and refuses, message by message. Needs MIT Kerberos. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Keytab, offerTicket } from "@cfs/native";
import type { TicketOffer } from "@cfs/native";
import { programs } from "@cfs/nfs/testing";
import type { Flavor, RpcClient } from "@cfs/nfs/testing";
import { freePort, Kdc, MovableClock, programArguments, whyNoKdc } from "@cfs/testkit";
import fc from "fast-check";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { GssClient, nullProcedure, steps } from "./gss-client.ts";
import { behindAttributes, encode, RawClient, readAttributes, statusName, withMode } from "./raw-client.ts";
import type { Field } from "./raw-client.ts";
import { channel, compound, op, openSession } from "./raw-session.ts";
import { Site } from "./site.ts";
import type { Service } from "./site.ts";

const whyNot = whyNoKdc();
if (whyNot !== null) console.warn(`NFS with Kerberos is not tested: ${whyNot}`);

const v3 = { getattr: 1, lookup: 3, read: 6, write: 7, create: 8, remove: 12 };
const [secinfo, secinfoNoName] = [33, 52];
const all: readonly Flavor[] = ["sys", "krb5", "krb5i", "krb5p"];
const caches = new Map<string, string>();
const tops = new Map<Flavor, string>();
let site: Site;
let kdc: Kdc;
let clock: MovableClock;
let gateway: Service;
let plain: RawClient;
let metricsPort: number;

async function start(): Promise<void> {
  site = new Site();
  [kdc, metricsPort, clock] = [await Kdc.start(), await freePort(), new MovableClock(join(site.base, "clock"))];
  for (const [name, value] of Object.entries(kdc.env)) vi.stubEnv(name, value);
  Object.assign(site.env, kdc.env);
  const config = {
    keytab: await kdc.keytab("nfs/gateway", "host/gateway"),
    principals: { "mapped@CFS.TEST": "1234:5678" },
    metrics: metricsPort,
    stores: { ram: { type: "memory" } },
    // With a keytab, krb5 is the default.
    shares: all.map((sec) => ({ name: `/${sec}`, metadata: "ram", squash: "none", ...(sec !== "krb5" && { sec }) })),
  };
  gateway = await site.gateway(
    config,
    Object.entries(clock.env).map((pair) => pair.join("=")),
  );
  plain = await RawClient.connect(gateway);
  for (const flavor of all) tops.set(flavor, await plain.mount(`/${flavor}`));
}

const top = (flavor: Flavor): string => tops.get(flavor) ?? "";

async function offer(user = "root", target = "nfs@gateway"): Promise<TicketOffer> {
  if (!caches.has(user)) caches.set(user, (await kdc.login(user, "-l", "2h")).KRB5CCNAME);
  return offerTicket(target, { cache: caches.get(user) });
}

async function login(flavor: Flavor, offered?: TicketOffer): Promise<GssClient> {
  const client = Object.assign(new GssClient(gateway), { flavor });
  onTestFinished(() => client[Symbol.dispose]());
  return client.login(offered ?? (await offer()));
}

async function statusOf(rpc: Pick<RpcClient, "call">, procedure: number, ...fields: Field[]): Promise<string> {
  return statusName((await rpc.call(programs.nfs, 3, procedure, encode(...fields))).u32());
}

async function create(client: GssClient, directory: string, name: string): Promise<{ handle: string; uid: number; gid: number }> {
  const reply = await client.call(programs.nfs, 3, v3.create, encode(directory, name, 1, ...withMode(0o644)));
  expect([reply.u32(), reply.bool()]).toEqual([0, true]);
  const [handle] = [reply.string(), reply.bool()];
  return { handle, ...readAttributes(reply) };
}

/** Runs `act`, and checks that the metric and the log have the refusal. */
async function refused<Result>(reason: string, line: string, act: () => Promise<Result>): Promise<Result | string> {
  const count = async (): Promise<number> => {
    const text = await (await fetch(`http://127.0.0.1:${metricsPort}/metrics`, { headers: { connection: "close" } })).text();
    return Number(new RegExp(`^cfs_nfs_kerberos_refusals_total.*"${reason}".* (\\d+)$`, "m").exec(text)?.[1]);
  };
  const before = await count();
  const result = await act().catch((error: unknown) => (error as Error).message);
  await expect.poll(() => gateway.log).toContain(`refused ${line}`);
  await expect.poll(count).toBeGreaterThan(before);
  return result;
}

function flipped(bytes: Buffer, at: number): Buffer {
  const copy = Buffer.from(bytes);
  copy.writeUInt8(copy.readUInt8(at) ^ 1, at);
  return copy;
}

describe.skipIf(whyNot !== null)("a gateway with a keytab", () => {
  beforeAll(start);
  afterAll(async () => {
    plain?.[Symbol.dispose]();
    vi.unstubAllEnvs();
    await Promise.all([site[Symbol.asyncDispose](), kdc.close()]);
  });

  test.for(all.slice(1))("carries data of any length with %s, and only krb5p hides it", async (flavor) => {
    const client = await login(flavor);
    const { handle } = await create(client, top(flavor), "data");
    const data = "a secret".repeat(1 << 17);
    expect(await statusOf(client, v3.write, handle, 0n, data.length, 0, data)).toBe("OK");
    const isRight = async (lengthBytes: number): Promise<boolean> => {
      const reply = await client.call(programs.nfs, 3, v3.read, encode(handle, 0n, lengthBytes));
      reply.u32();
      behindAttributes(reply).skip(8);
      return reply.string() === data.slice(0, lengthBytes);
    };
    expect(await Promise.all([0, 1, 4099, 70_001, 1 << 20, 1 << 20, 1 << 20].map(isRight))).not.toContain(false);
    expect([await isRight(100), client.received.includes("a secret")]).toEqual([true, flavor !== "krb5p"]);
  });

  test("maps a principal to its account, to what the configuration says, or to nobody", async () => {
    const directory = await plain.mkdir(top("sys"), "owners");
    const owners: string[] = [];
    for (const user of ["daemon", "mapped", "no-account", "root/admin", "0"]) {
      const { uid, gid } = await create(await login("krb5", await offer(user)), directory, String(owners.length));
      owners.push(`${uid}:${gid}`);
    }
    expect(owners).toEqual(["1:1", "1234:5678", "65534:65534", "65534:65534", "65534:65534"]);
  });

  test.for(all)("refuses %s where a share demands more", async (flavor) => {
    const rpc = flavor === "sys" ? plain.rpc : await login(flavor);
    const session = await openSession(rpc);
    for (const demanded of all) {
      const act = async (): Promise<string[]> => [
        await statusOf(rpc, v3.lookup, top(demanded), "."),
        (await session.run(top(demanded), op.access, 1)).status,
        (await session.send([op.putRoot], [op.lookup, demanded])).status,
      ];
      const isWeak = all.indexOf(flavor) < all.indexOf(demanded);
      const statuses = await (isWeak ? refused("weak", "a weaker flavour", act) : act());
      expect(statuses).toEqual(isWeak ? ["ACCES", "WRONGSEC", "WRONGSEC"] : ["OK", "OK", "OK"]);
    }
  });

  test("tells a client without Kerberos the flavours of a share, and nothing of its files", async () => {
    const mounted = await plain.rpc.call(programs.mount, 3, 1, encode("/krb5i"));
    expect([mounted.u32(), mounted.string(), mounted.words(9)]).toEqual([0, top("krb5i"), [390_005, 390_004]]);
    const session = await openSession(plain.rpc);
    const oid = Buffer.from("2a864886f712010202", "hex").toString("latin1");
    const replies = [
      await session.send([op.putRoot], [secinfo, "krb5i"]),
      await session.run(top("krb5i"), secinfoNoName, 0),
      await session.run(top("krb5i"), secinfo, "missing"),
    ];
    for (const { reply } of replies) expect(reply.rest.toString("latin1")).toContain(encode(2, 6, oid, 0, 3, 6, oid, 0, 2).text());
    expect((await session.send([op.putHandle, top("krb5i")], [secinfoNoName, 0], [op.access, 1])).status).toBe("NOFILEHANDLE");
    const { handle } = await create(await login("krb5i"), top("krb5i"), "hidden");
    expect([await plain.status("GETATTR", top("krb5i")), await plain.status("GETATTR", handle)]).toEqual(["OK", "ACCES"]);
  });

  test("refuses a ticket or a call that comes again, and answers a repeated call only once", async () => {
    const offered = await offer();
    const client = await login("krb5p", offered);
    expect(await refused("replayed", "a replayed", () => login("krb5p", offered))).toBe("no context");
    await create(client, top("krb5p"), "once");
    const remove = await client.message([programs.nfs, 3, v3.remove], encode(top("krb5p"), "once"));
    expect((await client.send(remove)).u32()).toBe(0);
    client.xid--;
    expect(await statusOf(client, v3.remove, top("krb5p"), "once")).toBe("OK");
    await create(client, top("krb5p"), "once");
    await client.connect();
    expect(await refused("replayed", "a replayed", () => client.send(remove))).toBe("closed");
    await client.connect();
    expect(await statusOf(client, v3.lookup, top("krb5p"), "once")).toBe("OK");
    await client.exchange(await client.message(nullProcedure, encode(), steps.destroy));
    await expect(client.call(...nullProcedure, encode())).rejects.toThrow("denied 13");
  });

  test("refuses tickets of another service, host or realm", async () => {
    await using other = await Kdc.start({ realm: "OTHER.TEST" });
    await Promise.all([other.keytab("nfs/gateway"), kdc.keytab("nfs/elsewhere")]);
    const offers = [await offer("root", "host@gateway"), await offer("root", "nfs@elsewhere")];
    vi.stubEnv("KRB5_CONFIG", other.env["KRB5_CONFIG"]);
    offers.push(await offerTicket("nfs@gateway", { cache: (await other.login("root")).KRB5CCNAME }));
    vi.stubEnv("KRB5_CONFIG", kdc.env["KRB5_CONFIG"]);
    for (const one of offers) expect(await refused("foreign", "a foreign ticket", () => login("krb5", one))).toBe("no context");
  });

  test.for(["krb5i", "krb5p"] as const)("refuses a changed header, a changed body and the body of another call with %s", async (flavor) => {
    const client = await login(flavor);
    const next = (): Promise<Buffer> => client.message([programs.nfs, 3, v3.getattr], encode(top(flavor)));
    const outcome = (message: Buffer): Promise<unknown> => refused("changed", "a changed message", () => client.send(message));
    const [serviceAt, bodyAt] = [51, 108];
    expect(await outcome(flipped(await next(), serviceAt))).toBe("denied 13");
    expect(await outcome(flipped(await next(), bodyAt + 30))).toBe("not accepted 4");
    expect(await outcome(Buffer.concat([(await next()).subarray(0, bodyAt), (await next()).subarray(bodyAt)]))).toBe("not accepted 4");
    expect((await client.send(await next())).u32()).toBe(0);
  });

  test("goes on after any bytes in a token or behind a good header", async () => {
    const [client, offered] = [await login("krb5p"), await offer()];
    const cases = fc.tuple(fc.uint8Array({ maxLength: 80, size: "max" }), fc.nat(), fc.constantFrom(...all.slice(1)));
    for (const [bytes, place, flavor] of fc.sample(cases, { seed: 1, numRuns: 100 })) {
      const token = Buffer.concat([offered.token.subarray(0, place % (offered.token.length - 20)), bytes]);
      await expect(login(flavor, { ...offered, token })).rejects.toThrow("no context");
      client.flavor = flavor;
      const good = await client.message([programs.nfs, 3, v3.getattr], encode(top("sys")));
      const message = Buffer.concat([good.subarray(0, 28 + (place % (good.length - 28))), bytes]);
      message.writeUInt32BE(2 ** 31 + message.length - 4);
      await client.exchange(message);
    }
    expect([await statusOf(client, v3.getattr, top("sys")), gateway.log.includes('"error"')]).toEqual(["OK", false]);
  });

  test("keeps the state and the replies of a client from other principals", async () => {
    const [owner, other] = [await login("krb5p"), await login("krb5p", await offer("daemon"))];
    const session = await openSession(owner, "one name");
    for (const rpc of [other, plain.rpc]) {
      const destroyed = await refused("principal", "the use of a client's state", () => compound(rpc, [op.destroySession, session.id]));
      expect(destroyed).toMatchObject({ status: "WRONG_CRED" });
      expect((await compound(rpc, [op.sequence, session.id, session.sequence, 0, 0, 1])).status).toBe("SEQ_FALSE_RETRY");
      expect((await openSession(rpc, "one name")).clientId).not.toBe(session.clientId);
    }
    expect((await session.send([op.putRoot])).status).toBe("OK");
  });

  test("takes the calls of a protected client only on connections that its principal has bound", async () => {
    const owner = await login("krb5i");
    const exchange = [op.exchangeId, 1n, "protected", 0, 1, 0, 0, 0];
    expect((await compound(await login("krb5"), exchange)).status).toBe("INVAL");
    const { reply } = await compound(owner, exchange);
    const created = await compound(owner, [op.createSession, reply.bigint(), reply.u32(), 0, ...channel, ...channel, 0, 0]);
    const id = { fixed: created.reply.fixed(16) };
    const [sequence, bind] = [
      [op.sequence, id, 1, 0, 0, 0],
      [op.bindConnection, id, 1, 0],
    ];
    await owner.connect();
    const statuses = [(await compound(plain.rpc, bind)).status];
    for (const operation of [sequence, bind, sequence]) statuses.push((await compound(owner, operation)).status);
    expect(statuses).toEqual(["WRONG_CRED", "CONN_NOT_BOUND_TO_SESSION", "OK", "OK"]);
  });

  test("names what is missing: the key, or the package of the library", async () => {
    for (const path of [await kdc.keytab("root"), site.base, join(site.base, "missing"), import.meta.filename])
      expect(() => new Keytab(path, "nfs")).toThrow(/^NO_KEY/);
    writeFileSync(join(site.directory("libraries"), "libgssapi_krb5.so.2"), "");
    const check = programArguments(["gateway", "nfs", "check", join(site.base, `gateway-${gateway.port}.yaml`)]);
    const { stderr } = await site.run(`LD_LIBRARY_PATH=${site.base}/libraries`, process.execPath, ...check);
    expect(stderr).toContain("install the package libgssapi-krb5-2");
  });

  // The last one, because it moves the clock.
  test("refuses an expired ticket, and a context that has outlived its ticket", async () => {
    const client = await login("krb5p");
    clock.setAhead(3 * 3600);
    const outcome = (): Promise<unknown> => client.call(...nullProcedure, encode()).catch((reason: unknown) => (reason as Error).message);
    await expect.poll(outcome).toBe("denied 14");
    expect(await refused("expired", "an expired ticket", () => login("krb5p"))).toBe("no context");
  });
});
