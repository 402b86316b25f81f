/** Two ends of a link on loopback, with real TLS, directly and through a conduit. */
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { connect, createServer } from "node:net";
import type { AddressInfo } from "node:net";
import { CfsError, rootInode, silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { Clock } from "@cfs/core";
import { createAuthority } from "@cfs/trust";
import { expect, test, vi } from "vitest";
import { Conduit } from "../conduit/conduit.ts";
import type { Pair } from "../pair.ts";
import { nextKeyStep } from "../program/key-rotation.ts";
import { cardOf, invite, join, redeem } from "../program/pairing.ts";
import type { Orders } from "../protocol.ts";
import { messageBytesMax } from "./frame-format.ts";
import { Lane } from "./lane.ts";
import { Link } from "./link.ts";
import { listenAt, reach } from "./route.ts";
import { formatSiteToken, parseSiteToken } from "./site-token.ts";
import { Traffic } from "./traffic.ts";

const parts = { clock: systemClock(), random: systemRandom(), logger: silentLogger };
const orders: Orders = { clusterId: "c1".repeat(16), listen: { host: "127.0.0.1", port: 0 }, hosts: [], credentials: null, pairs: [] };

/** Other tests use 127.0.0.1, so a port here stays free. */
const host = "127.0.0.59";

async function freePort(): Promise<number> {
  await using probe = await listenAt({ host, port: 0 }, () => undefined);
  return (probe.address() as AddressInfo).port;
}

/** It answers with the request. */
class End implements Disposable {
  readonly link: Link;
  pair: Pair;
  answerCount = 0;

  constructor(pair: Pair, clock: Clock = parts.clock) {
    this.pair = pair;
    this.link = new Link({
      ...parts,
      clock,
      route: () => this.pair,
      card: () => cardOf(this.pair, orders),
      redeem: async (fingerprint, hello) => void (this.pair = { ...this.pair, ...redeem(this.pair, fingerprint, hello, Date.now()) }),
      onCard: async () => undefined,
      answer: async (request) => {
        this.answerCount++;
        if (request.length === 0) throw new CfsError("QUOTA", "it is used up", { details: { next: "raise it" } });
        return request;
      },
    });
  }

  async echoes(bytes: Buffer): Promise<boolean> {
    await this.link.untilUp(60_000);
    return bytes.equals(await this.link.call(bytes));
  }

  [Symbol.dispose](): void {
    this.link[Symbol.dispose]();
  }
}

async function invited({ conduit = "", isOneWay = false } = {}): Promise<End & { token: string }> {
  const listen = conduit === "" ? `${host}:${await freePort()}` : "";
  const { pair, token } = await invite(parts, orders, { path: "/a", listen, addresses: [], conduit, isOneWay }, rootInode);
  return Object.assign(new End(pair), { token });
}

function joined(key: string, pairs: readonly Pair[] = []): Promise<Pair> {
  return join(
    parts,
    { ...orders, pairs },
    { path: "/b", key, isOneWay: false, isMerged: false, addresses: [], bytesPerSec: 0, users: [], groups: [] },
    rootInode,
  );
}

test("more calls than the lanes hold pass in both directions, compressed, with their errors", async () => {
  using one = await invited();
  using other = new End(await joined(one.token));
  expect(await other.echoes(Buffer.alloc(messageBytesMax, "text"))).toBe(true);
  expect(other.link.traffic.sentBytes).toBeLessThan(messageBytesMax / 100);
  const requests = Array.from({ length: 400 }, (_, at) => randomBytes(at % 40 === 0 ? (256 << 10) + at : 1 + at));
  expect(await Promise.all(requests.flatMap((bytes) => [one.echoes(bytes), other.echoes(bytes)]))).not.toContain(false);
  await expect(one.link.call(new Uint8Array(0))).rejects.toMatchObject({ code: "QUOTA", details: { next: "raise it" } });
  await expect(one.link.call(new Uint8Array(messageBytesMax + 1))).rejects.toMatchObject({ code: "TOO_BIG" });
});

test("a token works once, in time, only with its secret and its maker, and may allow only a copy", async () => {
  using one = await invited({ isOneWay: true });
  const [token, fresh] = [parseSiteToken(one.token), one.pair];
  await expect(joined(formatSiteToken({ ...token, secret: "0".repeat(40) }))).rejects.toThrow("has not made this token");
  await expect(joined(formatSiteToken({ ...token, fingerprint: "0".repeat(64) }))).rejects.toThrow("not the one that the token names");
  for (let length = 0; length < one.token.length; length++) expect(() => parseSiteToken(one.token.slice(0, length))).toThrow("INVALID");
  one.pair = { ...fresh, invitation: fresh.invitation && { ...fresh.invitation, untilMs: 1 } };
  await expect(joined(one.token)).rejects.toThrow("KEY_EXPIRED");
  one.pair = fresh;
  const pair = await joined(one.token);
  expect([pair.role, one.pair.role]).toEqual(["copy", "source"]);
  await expect(joined(one.token, [pair])).rejects.toHaveProperty("details.next", expect.stringContaining("cfs admin site token"));
  await expect(joined(one.token)).rejects.toThrow("used already");
});

test("a site with another certificate gets no answer", async () => {
  using one = await invited();
  const pair = { ...(await joined(one.token)), own: await createAuthority(parts.random, "00", 1e9) };
  using stranger = new End(pair);
  await expect.poll(() => stranger.link.problem).toContain("does not know the certificate");
  const { socket } = await reach({ ...parts, signal: new AbortController().signal }, pair, 0);
  const lane = new Lane({ ...parts, traffic: new Traffic(parts.clock), answer: async (_, bytes) => bytes }, socket);
  await expect(lane.call("call", Buffer.from("list"))).rejects.toThrow("UNREACHABLE");
  expect([one.answerCount, one.link.isUp]).toEqual([0, false]);
});

test("the link goes on with new keys, and an old key opens nothing any more", async () => {
  using one = await invited();
  using other = new End({ ...(await joined(one.token)), wantsNewKey: true });
  const [oldOne, oldOther] = [one.pair, other.pair];
  for (let turn = 0; turn < 8; turn++) {
    for (const end of [one, other]) {
      expect(await end.echoes(Buffer.from("x"))).toBe(true);
      await end.link.greet();
      end.pair = { ...end.pair, ...(await nextKeyStep(parts, end.pair, end.link.peer?.keys)) };
    }
  }
  expect([one.pair.own.key === oldOne.own.key, other.pair.own.key === oldOther.own.key]).toEqual([false, false]);
  using close = vi.spyOn(Lane.prototype, "close");
  one.link.retireLanes();
  expect(close).toHaveBeenCalledWith("the other site has a new key");
  await expect.poll(() => one.echoes(Buffer.from("y")).catch(() => false)).toBe(true);
  using thief = new End({ ...other.pair, own: oldOther.own });
  await expect.poll(() => thief.link.problem).toContain("does not know the certificate");
});

test("both ends learn the skew and the lower limit", async () => {
  using one = await invited();
  const ahead = { ...parts.clock, wallTime: () => ({ sec: parts.clock.wallTime().sec + 3_600, nsec: 0 }) };
  using other = new End({ ...(await joined(one.token)), bytesPerSec: 1e6 }, ahead);
  await expect.poll(() => [one, other].map(({ link }) => Math.round(link.clocks.skewMs / 60_000))).toEqual([60, -60]);
  expect(one.link.traffic.bytesPerSec).toBe(1e6);
});

test("a conduit sees no content, and the link comes back through a new one", async () => {
  const listen = { host, port: await freePort() };
  const options = { listen, connectionsMax: 99, connectionsPerAddressMax: 99, allowed: null };
  await using first = await Conduit.open(parts, options);
  const seen: Buffer[] = [];
  await using tap = createServer((socket) => {
    const onward = connect(listen);
    const end = (): unknown => [socket.destroy(), onward.destroy()];
    for (const one of [socket, onward]) one.on("error", end).on("close", end);
    socket.on("data", (bytes: Buffer) => seen.push(bytes));
    socket.pipe(onward).pipe(socket);
  });
  const port = await freePort();
  await once(tap.listen(port, host), "listening");
  using one = await invited({ conduit: `${host}:${port}` });
  using other = new End(await joined(one.token));
  const content = randomBytes(100_000);
  expect(await one.echoes(content)).toBe(true);
  const all = Buffer.concat(seen);
  expect(all.length).toBeGreaterThan(2 * content.length);
  expect([content.subarray(0, 16), parseSiteToken(one.token).secret, one.pair.id].filter((secret) => all.includes(secret))).toEqual([]);

  await first[Symbol.asyncDispose]();
  await expect.poll(() => one.link.isUp || other.link.isUp).toBe(false);
  await expect(other.link.call(content)).rejects.toThrow("the link to the other site is down");
  await using _second = await Conduit.open(parts, options);
  expect(await other.echoes(content)).toBe(true);
});
