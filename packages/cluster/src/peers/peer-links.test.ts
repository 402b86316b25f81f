/** Streams between nodes: what they carry, what they drop, and what happens when one breaks. */
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import type { CfsError } from "@cfs/core";
import { MemoryKv, rulesWithHold } from "@cfs/namespace";
import { decodePeerBatch } from "@cfs/replication";
import type { PeerItem } from "@cfs/replication";
import { MemoryTransport } from "@cfs/rpc";
import { afterEach, expect, test } from "vitest";
import { JournalMarks } from "./journal-marks.ts";
import { encodePeerWelcome } from "./peer-hello-format.ts";
import { PeerLinks } from "./peer-links.ts";

const clusterId = "c".repeat(32);
const pool = { allocate: (lengthBytes: number) => Buffer.alloc(lengthBytes), release: () => undefined };
const open: (() => Promise<void>)[] = [];

afterEach(async () => {
  for (const close of open.splice(0).reverse()) await close();
});

interface Ends {
  readonly links: PeerLinks;
  readonly address: { readonly host: string; readonly port: number };
  readonly received: { readonly from: number; readonly batch: readonly PeerItem[] }[];
  readonly news: string[];
  readonly failures: CfsError[];
}

class Drives {
  readonly store = new MemoryKv();
  durableIndex = 10;
}

async function node(
  transport: MemoryTransport,
  number: number,
  {
    cluster = clusterId,
    advertised = number,
    drives = new Drives(),
    acceptsOldDrives = false,
    rulesVersion = 10,
    release = "",
    holdsUpgrade = false,
  } = {},
): Promise<Ends> {
  const address = { host: `n${number}`, port: 1 };
  const parts = { clock: systemClock(), random: systemRandom(), logger: silentLogger };
  const failures: CfsError[] = [];
  const marks = await JournalMarks.open(
    { ...parts, log: drives, store: drives.store, onFailed: (reason) => failures.push(reason) },
    { nodeId: `id${number}`, acceptsOldDrives },
  );
  const links = new PeerLinks({ ...parts, transport, pool, marks, holdsUpgrade, ...(release !== "" && { release }) }, () => ({
    clusterId: cluster,
    rulesVersion,
    number,
    address: `n${advertised}:1`,
  }));
  const listener = await transport.listen(address, (connection) => links.accept(connection));
  open.push(() => listener.close());
  open.push(() => links.close());
  const received: Ends["received"] = [];
  const news: string[] = [];
  links.events = {
    onBatch: (from, batch) => received.push({ from, batch }),
    onLink: (peer, isUp) => news.push(`${peer} ${isUp ? "up" : "down"}`),
  };
  return { links, address, received, news, failures };
}

function payload(index: number, lengthBytes: number): { index: number; term: number; bytes: Uint8Array } {
  return { index, term: 1, bytes: new Uint8Array(Buffer.alloc(lengthBytes, index)) };
}

test("a batch comes whole and in order, however large; an answer needs no address", async () => {
  const transport = new MemoryTransport();
  const [one, two] = [await node(transport, 1), await node(transport, 2)];
  one.links.connect(2, "n2:1");
  await expect.poll(() => one.news).toEqual(["2 up"]);
  const payloads = Array.from({ length: 12 }, (_, at) => payload(at + 1, 1_000_000));
  const held: PeerItem = { type: "held", group: 3, replica: 1, term: 1, index: 12 };
  one.links.send(2, [{ type: "payloads", group: 3, payloads }, held]);
  await expect.poll(() => two.received.flatMap(({ batch }) => batch).at(-1)).toEqual(held);
  const got = two.received.flatMap(({ batch }) => batch).flatMap((item) => (item.type === "payloads" ? item.payloads : []));
  expect(got.map(({ index, bytes }) => [index, bytes.length, bytes[0]])).toEqual(payloads.map(({ index }) => [index, 1_000_000, index]));
  // It has learned the address from the hello.
  await expect.poll(() => two.news).toEqual(["1 up"]);
  two.links.send(1, [held]);
  await expect.poll(() => one.received).toEqual([{ from: 2, batch: [held] }]);
});

test("a stream that broke is opened again, and what was sent meanwhile is lost", async () => {
  const transport = new MemoryTransport();
  const [one, two] = [await node(transport, 1), await node(transport, 2)];
  const item = (index: number): PeerItem => ({ type: "held", group: 1, replica: 1, term: 1, index });
  one.links.connect(2, "n2:1");
  await expect.poll(() => one.news).toEqual(["2 up"]);
  transport.cut(two.address);
  await expect.poll(() => one.news.slice(0, 2)).toEqual(["2 up", "2 down"]);
  one.links.send(2, [item(1)]);
  transport.heal(two.address);
  await expect.poll(() => one.news.at(-1)).toBe("2 up");
  one.links.send(2, [item(2)]);
  await expect.poll(() => two.received.map(({ batch }) => batch)).toEqual([[item(2)]]);
});

test("a node of another cluster is not heard", async () => {
  const transport = new MemoryTransport();
  const [one, two] = [await node(transport, 1, { cluster: "a".repeat(32) }), await node(transport, 2)];
  one.links.connect(2, "n2:1");
  await expect.poll(() => one.news.slice(0, 2)).toEqual(["2 up", "2 down"]);
  one.links.send(2, [{ type: "held", group: 1, replica: 1, term: 1, index: 1 }]);
  expect([two.received, two.links.peers]).toEqual([[], []]);
});

test("a node is down while another one has its address", async () => {
  const transport = new MemoryTransport();
  const [one] = [await node(transport, 1), await node(transport, 4)];
  const lastOf = (peer: number): string | undefined => one.news.findLast((line) => line.startsWith(`${peer} `));
  one.links.connect(3, "n4:1");
  await expect.poll(() => [lastOf(3), lastOf(4)]).toEqual(["3 down", "4 up"]);
  one.links.connect(2, "n1:1");
  await expect.poll(() => lastOf(2)).toBe("2 down");
  (await node(transport, 3)).links.connect(1, "n1:1");
  await expect.poll(() => lastOf(3)).toBe("3 up");
  (await node(transport, 5, { advertised: 3 })).links.connect(1, "n1:1");
  await expect.poll(() => lastOf(5)).toBeDefined();
  expect(lastOf(3)).toBe("3 up");
});

test("a node on old drives hears nothing, is not heard, and stops until an operator accepts them", async () => {
  const [first, second, copy] = [new Drives(), new Drives(), new Drives()];
  const held: PeerItem = { type: "held", group: 1, replica: 1, term: 1, index: 1 };
  const patience = { timeout: 20_000, interval: 5 };
  /** Starts both nodes anew. Each sends a batch as soon as it can. */
  const start = async (drives: Drives, acceptsOldDrives = false): Promise<readonly [Ends, Ends]> => {
    for (const close of open.splice(0).reverse()) await close();
    const transport = new MemoryTransport();
    const both = [await node(transport, 1, { drives: first }), await node(transport, 2, { drives, acceptsOldDrives })] as const;
    for (const { links } of both) links.events.onLink = (peer) => links.send(peer, [held]);
    both[1].links.connect(1, "n1:1");
    return both;
  };
  const talk = (both: readonly Ends[]): Promise<void> =>
    expect.poll(() => both.map(({ received }) => received.length), patience).toEqual([1, 1]);

  const [one, two] = await start(second);
  await talk([one, two]);
  second.durableIndex = 20;
  two.links.reportMark();
  two.links.send(1, [held]);
  await expect.poll(() => one.received.length, patience).toBe(2);

  const [witness, old] = await start(copy);
  await expect.poll(() => old.failures.join(), patience).toContain("old copy");
  expect([witness.received, witness.failures, old.received]).toEqual([[], [], []]);
  await expect(start(copy)).rejects.toThrow("old copy");
  await talk(await start(second));

  await talk(await start(copy, true));
  await talk(await start(copy));
  const [, overtaken] = await start(second);
  await expect.poll(() => overtaken.failures.join(), patience).toContain("old copy");
});

test("a node knows the release of each other one, also of those that do not tell it", async () => {
  const transport = new MemoryTransport();
  const { links } = await node(transport, 1, { release: "0.3.0" });
  await node(transport, 2, { release: "0.3.1" });
  await node(transport, 3, { rulesVersion: 6 });
  const refusals = new Set<string>();
  links.onOutdated = ({ text }) => refusals.add(text.slice(0, "server 3".length));
  const oldest = await node(transport, 4, { rulesVersion: 4 });
  for (const peer of [2, 3, 4]) links.connect(peer, `n${peer}:1`);
  await expect.poll(() => [1, 2, 3, 4, 5].map((peer) => links.releaseOf(peer))).toEqual(["0.3.0", "0.3.1", "0.2.0", "0.1.0", ""]);
  expect([...refusals].sort()).toEqual(["server 3", "server 4"]);
  expect(links.rulesVersionOf(3)).toBe(0);
  await oldest.links.close();
  await expect.poll(() => links.rulesVersionOf(4)).toBe(0);
  expect(links.releaseOf(4)).toBe("0.1.0");
});

test("a node holds an upgrade until its present process has said otherwise", async () => {
  const transport = new MemoryTransport();
  const rulesVersion = rulesWithHold;
  const drives = new Drives();
  const { links } = await node(transport, 1, { rulesVersion, release: "0.4.0" });
  const holder = await node(transport, 2, { rulesVersion, release: "0.4.0", holdsUpgrade: true });
  await node(transport, 3, { release: "0.3.0" });
  await node(transport, 4, { rulesVersion, release: "0.4.0", drives });
  for (const peer of [2, 3, 4]) links.connect(peer, `n${peer}:1`);
  await expect.poll(() => [2, 3, 4].every((peer) => links.releaseOf(peer) !== "" && links.rulesVersionOf(peer) > 0)).toBe(true);
  expect([1, 2, 3, 4].filter((peer) => links.mayHoldUpgrade([peer]))).toEqual([2]);
  expect([1, 2, 3, 4].filter((peer) => links.holdsUpgrade(peer))).toEqual([2]);
  expect(holder.links.mayHoldUpgrade([])).toBe(true);

  // Node 4 starts again. Its hello comes, and its welcome does not.
  for (const close of open.splice(-2).reverse()) await close();
  await expect.poll(() => links.rulesVersionOf(4)).toBe(0);
  await node(transport, 4, { rulesVersion, drives });
  await expect.poll(() => links.rulesVersionOf(4)).toBe(rulesVersion);
  expect(links.mayHoldUpgrade([4])).toBe(true);
});

test("a node of 0.4.0 gets no message about unsure voters, and its welcome is reported", async () => {
  const transport = new MemoryTransport();
  const [own, current] = [await node(transport, 1, { release: "0.5.0" }), await node(transport, 2, { release: "0.5.0" })];
  const heard: Uint8Array[] = [];
  const earlier = await transport.listen({ host: "n3", port: 1 }, (connection) => {
    connection.onFrames = (frames) => heard.push(...frames.map(({ head }) => head));
    connection.send({ head: encodePeerWelcome("0.4.0", false).slice(0, -1), payload: [] });
  });
  open.push(() => earlier.close());
  own.links.events.onEarlierRelease = () => own.news.push("earlier");
  own.links.connect(2, "n2:1");
  await expect.poll(() => own.links.releaseOf(2)).toBe("0.5.0");
  expect(own.news).not.toContain("earlier");
  own.links.connect(3, "n3:1");
  await expect.poll(() => own.news).toContain("earlier");

  const plain = { type: "heartbeatReply", from: 1, to: 2, term: 1, round: 1 } as const;
  const batch = [{ ...plain, nonce: 7 }, plain].map((message) => ({ type: "raft", group: 1, gate: 0, held: 0, message }) as const);
  own.links.reportFailed(new Set([4]), [3]);
  for (const to of [2, 3]) own.links.send(to, batch);
  await expect.poll(() => current.received).toEqual([{ from: 1, batch }]);
  // The hello and the marks come first.
  await expect.poll(() => heard.slice(2).map((frame) => decodePeerBatch(frame))).toEqual([batch.slice(1)]);
});
