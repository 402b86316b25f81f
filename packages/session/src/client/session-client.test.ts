/** What a mount says when it comes back, and which leases it believes meanwhile. */
import { CfsError, errnoByCode, silentLogger } from "@cfs/core";
import type { ClientId, GrantedLease, InodeNumber } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { MemoryTransport } from "@cfs/rpc";
import type { Connection } from "@cfs/rpc";
import { CachedVfs } from "@cfs/vfs";
import { encodeInodeReply } from "../format/reply-format.ts";
import { encodeServerMessage } from "../format/server-format.ts";
import { decodeClientMessage, sessionVersion } from "../format/session-format.ts";
import type { ServerMessage } from "../format/server-format.ts";
import type { ClientMessage } from "../format/session-format.ts";
import { change } from "../testing/suite-mount.ts";
import { expect, test } from "vitest";
import { KeptChanges, keptMemoryBytes } from "./kept-changes.ts";
import { replayKept } from "./replay.ts";
import { SessionClient } from "./session-client.ts";
import type { Refusal } from "./session-parts.ts";

const address = { host: "server", port: 1 };

const placement = { shardCount: 1, isScattered: false };

/** A server that welcomes everybody and notes what it hears; the test answers the rest. */
async function connected(kept: KeptChanges | null = null, isRepeatable = false) {
  const transport = new MemoryTransport();
  const clock = new ManualClock();
  const heard: ClientMessage[] = [];
  const leased: GrantedLease[] = [];
  const refusals: Refusal[] = [];
  const delays = { welcomeMs: 0, isSilent: false, clusterId: "first" };
  let server: Connection | null = null;
  const say = (...messages: readonly ServerMessage[]): void => {
    for (const message of messages) server?.send({ head: encodeServerMessage(message), payload: [] });
  };
  const listener = await transport.listen(address, (connection) => {
    server = connection;
    connection.onClosed = () => undefined;
    connection.onFrames = (frames) => {
      for (const { head } of frames) {
        const message = decodeClientMessage(head);
        heard.push(message);
        if (delays.isSilent) continue;
        if (message.type === "hello") clock.advance(delays.welcomeMs);
        if (message.type === "hello")
          say({
            type: "welcome",
            version: sessionVersion,
            clusterId: delays.clusterId,
            seq: 0,
            availableBytes: 1,
            placement,
            map: { epoch: 1, others: [], servers: [] },
            isSuspended: false,
            applied: [],
          });
      }
    };
  });
  const parts = {
    connect: (signal: AbortSignal): Promise<Connection> => transport.connect(address, { timeoutMs: 1000, signal }),
    clock,
    machineClock: clock,
    logger: silentLogger,
    give: () => undefined,
    newClientId: () => "a".repeat(32) as ClientId,
    kept,
    onRefused: (refusal: Refusal) => refusals.push(refusal),
  };
  const options = { server: "server:1", host: "host", mountpoint: "/mnt", retryMs: 100, isAlone: false, isRepeatable };
  const client = await SessionClient.open(parts, options);
  client.listener = {
    onLeases: (leases) => leased.push(...leases),
    onRecall: () => undefined,
    onLeasesExpired: () => undefined,
    claim: () => ({ leases: [], openFiles: [] }),
    onProgress: () => undefined,
    onRejected: () => undefined,
    onSessionLost: () => undefined,
  };
  return { transport, clock, heard, leased, say, client, listener, parts, options, delays, refusals };
}

test("commands that are sent again come before the claim, which gives slots to others", async () => {
  const { transport, clock, heard, client, listener } = await connected();
  client.submit(1, { type: "reap", ino: 65_537 as InodeNumber }, [], null);
  transport.cut(address);
  transport.heal(address);
  heard.length = 0;
  await clock.run(500);
  expect(heard.map(({ type }) => type).slice(0, 4)).toEqual(["hello", "ping", "command", "claim"]);
  await listener.close();
});

test("a read of an unchanged file leaves before the commands that wait for company", async () => {
  const at = await connected();
  const [changed, other] = [7 as InodeNumber, 8 as InodeNumber];
  const sent = (): string[] => at.heard.flatMap(({ type }) => (type === "command" || type === "request" ? type : []));
  at.client.submit(1, { type: "setFlags", ino: changed, flags: 0, ...change }, [], null);
  at.client.read(other, 0, 1).catch(() => undefined);
  await expect.poll(sent).toEqual(["request"]);
  at.client.read(changed, 0, 1).catch(() => undefined);
  await expect.poll(sent).toEqual(["request", "command", "request"]);
  await at.listener.close();
});

test("a late welcome renews no lease, until the server answers a ping", async () => {
  const { transport, clock, heard, say, client, listener, delays } = await connected();
  delays.welcomeMs = 4_000;
  transport.cut(address);
  transport.heal(address);
  await clock.run(500);
  expect([client.state.kind, heard.at(-1)?.type]).toEqual(["connecting", "ping"]);
  say({ type: "pong", sentMs: clock.monotonicMs() });
  await expect.poll(() => client.state.kind).toBe("connected");
  await listener.close();
});

test("a mount greets again when its hello has had no answer for 10 s", async () => {
  const { transport, clock, heard, client, listener, delays } = await connected();
  delays.isSilent = true;
  transport.cut(address);
  transport.heal(address);
  heard.length = 0;
  await clock.run(9_500);
  expect(heard.map(({ type }) => type)).toEqual(["hello"]);
  delays.isSilent = false;
  await clock.run(1_500);
  expect(client.state.kind).toBe("connected");
  await listener.close();
});

test("a machine that the server rejects for good gets an error for every call, and does not ask again", async () => {
  const { transport, clock, client, parts, listener } = await connected();
  let attempts = 0;
  parts.connect = () => {
    attempts++;
    return Promise.reject(new CfsError("KEY_REVOKED", "the certificate was revoked"));
  };
  const waiting = client.fetchInode(65_537 as InodeNumber, false).then(
    () => "an answer",
    (reason: unknown) => CfsError.from(reason).message,
  );
  transport.cut(address);
  await clock.run(5_000);
  expect(await waiting).toMatch(/revoked/);
  expect([attempts, client.state.kind]).toEqual([1, "closed"]);
  await expect(client.fetchInode(65_538 as InodeNumber, false)).rejects.toThrow(/^KEY_REVOKED/);
  expect(() => client.submit(1, { type: "reap", ino: 65_537 as InodeNumber }, [], null)).toThrow(/^KEY_REVOKED/);
  await listener.close();
});

test("leases that were on their way when the mount made a claim without them are void", async () => {
  const { clock, heard, leased, say, client, listener } = await connected();
  const taking = [client.takeLeases([{ key: 4, mode: "write" }]), client.takeLeases([{ key: 5, mode: "write" }])];
  clock.advance(10_000);
  client.checkLeases();
  const reply = (id: number, slot: number): ServerMessage => {
    return { type: "reply", id, errno: 0, leases: [{ key: slot, mode: "write", number: id }], body: new Uint8Array(0) };
  };
  say({ type: "pong", sentMs: clock.monotonicMs() }, reply(1, 4));
  await taking[0];
  await clock.run(50);
  expect(heard.at(-1)?.type).toBe("claim");
  expect(leased).toEqual([]);
  say({ type: "leased", leases: [], lostLocks: [] }, reply(2, 5));
  await taking[1];
  expect(leased.map(({ key }) => key)).toEqual([5]);
  await listener.close();
});

test.each([
  [["server:1"], 1],
  [["server:1", "other:1"], 2],
])("a server that stands still is left where others can serve: %j", async (all, hellos) => {
  const { clock, heard, say, client, listener } = await connected();
  say({ type: "servers", serving: "", all });
  await clock.run(4_000);
  expect(heard.filter(({ type }) => type === "hello")).toHaveLength(hellos);
  expect(client.state.kind).toBe("connected");
  await listener.close();
});

test("the next mount ends the session of one that was killed, also when nothing was on its way", async () => {
  const region = { memory: new ArrayBuffer(keptMemoryBytes), reserve: () => true, release: () => undefined };
  const kept = KeptChanges.over(region);
  const { heard, listener, parts, options, clock } = await connected(kept);
  heard.length = 0;
  const replayed = replayKept("/dev/shm/left", region, parts, options);
  await clock.run(2_000);
  expect(await replayed).toBe("done");
  expect(heard.filter(({ type }) => type === "hello" || type === "goodbye")).toMatchObject([
    { type: "hello", clientId: "a".repeat(32) },
    { type: "goodbye" },
  ]);
  await listener.close();
});

/** Submits a write of 4 bytes that may grow, and appends 6 more half a second later. */
function growWrite(client: SessionClient, buffer: Uint8Array): ClientMessage {
  const options = { source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false } as const;
  const first = { type: "write", ino: 65_537 as InodeNumber, offsetBytes: 9, lengthBytes: 4, ...options, ...change } as const;
  client.submit(1, { ...first, time: { sec: 1, nsec: 7e8 } }, [buffer.subarray(0, 4)], null, false, buffer);
  const time = { sec: 2, nsec: 2e8 };
  expect(client.openWrite?.takes(6, { sec: 1, nsec: 0 })).toBe(false);
  client.openWrite?.append(Buffer.from("longer"), time);
  return { type: "command", seq: 1, command: { ...first, lengthBytes: 10, time } };
}

test("a write that was growing when its mount was killed arrives with all that was appended", async () => {
  const region = { memory: new ArrayBuffer(keptMemoryBytes), reserve: () => true, release: () => undefined };
  const kept = KeptChanges.over(region);
  const { heard, say, client, listener, parts, options } = await connected(kept);
  const grown = growWrite(client, kept?.allocate(64) as Uint8Array);
  // The clock of the killed mount stands still, so only the next mount can send the write.
  const clock = new ManualClock();
  const replayed = replayKept("/dev/shm/left", region, { ...parts, clock }, options);
  await clock.run(100);
  expect(heard.filter(({ type }) => type === "command")).toMatchObject([grown]);
  say({ type: "progress", durableSeq: 1, availableBytes: 1 });
  await clock.run(2_000);
  await replayed;
  await listener.close();
});

test("the changes of a killed command that its user repeats never arrive", async () => {
  const region = { memory: new ArrayBuffer(keptMemoryBytes), reserve: () => true, release: () => undefined };
  const kept = KeptChanges.over(region);
  const { heard, client, listener, parts, options } = await connected(kept, true);
  growWrite(client, kept?.allocate(64) as Uint8Array);
  const clock = new ManualClock();
  const replayed = replayKept("/dev/shm/left", region, { ...parts, clock }, options);
  await clock.run(2_000);
  expect(heard.map(({ type }) => type).filter((type) => type === "command" || type === "goodbye")).toEqual(["goodbye"]);
  expect(await replayed).toBe("done");
  await listener.close();
});

test("a rejected change is set aside once, and the end of the session sets aside all that is left", async () => {
  const { clock, say, client, listener, refusals } = await connected();
  for (const seq of [1, 2]) client.submit(seq, { type: "setFlags", ino: 7 as InodeNumber, flags: seq, ...change }, [], null);
  const rejected = { type: "rejected", seq: 1, errno: errnoByCode.NOT_PERMITTED, ino: 7, message: "no" } as const;
  say(rejected, rejected, { type: "progress", durableSeq: 1, availableBytes: 1 }, { ...rejected, seq: 0, errno: errnoByCode.STALE_HANDLE });
  await clock.run(100);
  const owner = { clusterId: "first" };
  expect(refusals).toMatchObject([1, 2].map((flags) => ({ owner, changes: [{ command: { flags } }], hasSessionEnded: flags === 2 })));
  await listener.close();
});

test("a client does not go on with another file system that has taken the address", async () => {
  const { transport, clock, client, listener, delays } = await connected();
  delays.clusterId = "second";
  transport.cut(address);
  transport.heal(address);
  await clock.run(500);
  await expect(client.fetchInode(7 as InodeNumber, false)).rejects.toThrow("another file system");
  await listener.close();
});

test("a write that grows while the connection breaks is sent once, as a whole", async () => {
  const { transport, clock, heard, client, listener } = await connected();
  await clock.run(200);
  const grown = growWrite(client, new Uint8Array(64));
  transport.cut(address);
  transport.heal(address);
  // The clock stands still, so the write is still open at the welcome.
  await expect.poll(() => heard.some(({ type }) => type === "claim")).toBe(true);
  await clock.run(500);
  expect(heard.filter(({ type }) => type === "command")).toMatchObject([grown]);
  await listener.close();
});

test("a wait for a lock ends when its interruption is lost with the connection", async () => {
  const { transport, clock, client, listener } = await connected();
  const wait = { isInterrupted: false, onInterrupt: null as (() => void) | null };
  const lock = { ino: 65_537 as InodeNumber, kind: "whole", type: "write", begin: 0n, end: 9n, owner: "1".repeat(16), pid: 1 } as const;
  let code = "";
  client.lock(lock, true, wait).catch((reason: unknown) => (code = CfsError.from(reason).code));
  wait.isInterrupted = true;
  wait.onInterrupt?.();
  transport.cut(address);
  transport.heal(address);
  await clock.run(500);
  expect(code).toBe("INTERRUPTED");
  await listener.close();
});

test.each([false, true])("the answer to a claim is void after the leases have expired (claimed again: %s)", async (claimsAgain) => {
  const { transport, clock, leased, say, client, listener } = await connected();
  transport.cut(address);
  transport.heal(address);
  await clock.run(500);
  clock.advance(10_000);
  client.checkLeases();
  if (claimsAgain) say({ type: "pong", sentMs: clock.monotonicMs() });
  say({ type: "leased", leases: [{ key: 4, mode: "write", number: 1 }], lostLocks: [] });
  await clock.run(50);
  expect(leased).toEqual([]);
  await listener.close();
});

test("an answer with a void lease is not cached, although a valid lease arrives in the same batch", async () => {
  const { clock, heard, say, client, listener } = await connected();
  const vfs = new CachedVfs({ remote: client, clock, logger: silentLogger });
  clock.advance(10_000);
  client.checkLeases();
  Promise.resolve(vfs.getAttributes(65_540 as InodeNumber)).catch(() => undefined);
  say({ type: "pong", sentMs: clock.monotonicMs() });
  await clock.run(50);
  const taking = client.takeLeases([{ key: 4, mode: "write" }]);
  const reply = (id: number): ServerMessage => {
    return { type: "reply", id, errno: 0, leases: [{ key: 4, mode: "write", number: id }], body: encodeInodeReply(null, false) };
  };
  // Another mount may create the inode between the claim and the second lease.
  say(reply(1), { type: "leased", leases: [], lostLocks: [] }, reply(2));
  await taking;
  await clock.run(50);
  expect(heard.flatMap((message) => (message.type === "request" ? message.request.kind : []))).toEqual(["inode", "lease", "inode"]);
  await listener.close();
});

test("a pong from the future ends the connection", async () => {
  const { clock, heard, say, listener } = await connected();
  say({ type: "pong", sentMs: clock.monotonicMs() + 5_000 });
  await clock.run(500);
  expect(heard.filter(({ type }) => type === "hello")).toHaveLength(2);
  await listener.close();
});
