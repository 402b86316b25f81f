/** What an NFSv3 machine may do with its locked files, over restarts of a gateway. */
import { silentLogger } from "@cfs/core";
import type { Logger } from "@cfs/core";
import { beforeEach, expect, test, vi } from "vitest";
import { afterLapse } from "../gateway/service.ts";
import type { Call } from "../rpc/dispatcher.ts";
import { RpcClient } from "../rpc/rpc-client.ts";
import { XdrReader, XdrWriter } from "../rpc/xdr-format.ts";
import type { Share } from "../shares/share.ts";
import { statusOf } from "../status.ts";
import { Grace } from "./grace.ts";
import { LockRegistry } from "./lock-registry.ts";
import { LockWaiters } from "./lock-waiters.ts";
import { nlmProgram } from "./nlm-program.ts";
import type { NlmParts } from "./nlm-program.ts";
import { nlmClientKey, nlmClientOf, StatusMonitor } from "./status-monitor.ts";

const leaseSeconds = 10;
const peer = { address: "127.0.0.1", port: 1, localAddress: null };
const client = nlmClientKey(peer, "host");
let stored: readonly string[];
let saveCount: number;
let isReachable: boolean;
/** The files that a local program has locked. */
let taken: Set<string>;

beforeEach(() => {
  [stored, saveCount, isReachable, taken] = [[], 0, true, new Set()];
  const statd = { localAddress: "", call: () => Promise.resolve(), [Symbol.dispose]: () => undefined } as unknown as RpcClient;
  const connect = vi.spyOn(RpcClient, "connectTo");
  connect.mockImplementation(() => (isReachable ? Promise.resolve(statd) : Promise.reject(new Error("no answer"))));
  return () => connect.mockRestore();
});

function save(keys: readonly string[]): Promise<void> {
  stored = keys;
  saveCount++;
  return Promise.resolve();
}

/** To make a new one is to kill the one before. */
class Gateway {
  readonly error = vi.fn<Logger["error"]>();
  readonly logger = { ...silentLogger, error: this.error };
  readonly locks = new LockRegistry(new Grace({ startCount: 1, clients: stored, save }, leaseSeconds), this.logger, 10_000);
  readonly monitor = new StatusMonitor(this.locks, { allowsLocks: () => true }, this.logger, 1);
  readonly tree = { isLost: false };
  readonly share = { tag: "t", options: { name: "/share" }, tree: { openLocks: (id: string) => this.#openLocks(id) } } as unknown as Share;
  opening: Promise<unknown> = Promise.resolve();

  #openLocks(id: string): object {
    const [set, nothing] = [() => Promise.resolve(!taken.has(id)), () => Promise.resolve(null)];
    return Object.assign(Object.create(this.tree) as object, { set, conflict: nothing, clear: nothing, close: nothing });
  }

  async #call(procedure: number, args: XdrWriter): Promise<string | undefined> {
    const file = { mustBeFile: () => undefined, mustAllowData: () => undefined };
    const shares = { locate: (id: string) => ({ share: this.share, id }), open: () => this.opening.then(() => file) };
    const { locks, monitor, logger } = this;
    const { procedures } = nlmProgram({ shares, locks, monitor, logger, waiters: new LockWaiters(locks, logger) } as unknown as NlmParts);
    const call = { peer, args: new XdrReader(Buffer.from(args.text(), "latin1")), reply: new XdrWriter() };
    return procedures[procedure]?.run(call as Call);
  }

  /** Bytes 0 to 99. */
  lock(file: string, pid = 1, isReclaim = false): Promise<string | undefined> {
    const args = new XdrWriter().string("").bool(false).bool(true).string("host").string(file).string("");
    return this.#call(2, args.u32(pid).u64(0).u64(100).bool(isReclaim).u32(1));
  }

  reclaim(file: string, pid = 1): Promise<string | undefined> {
    return this.lock(file, pid, true);
  }

  unlock(file: string, pid = 1, begin = 0, length = 100): Promise<unknown> {
    return this.#call(4, new XdrWriter().string("").string("host").string(file).string("").u32(pid).u64(begin).u64(length));
  }

  rebootClient(): Promise<unknown> {
    return this.#call(23, new XdrWriter().string("host").u32(3));
  }

  /** The status of a READ or WRITE. */
  use(id: string, address = peer.address): string {
    try {
      this.locks.mustHaveNlmLocks({ share: this.share, id }, { ...peer, address });
      return "OK";
    } catch (reason) {
      return statusOf(reason, silentLogger);
    }
  }

  async pass(seconds = leaseSeconds + 1): Promise<this> {
    for (let count = 0; count < seconds; count++) {
      await this.locks.grace.tick();
      this.locks.lost.tick();
      await this.monitor.notifyClients();
      await this.locks.updateRecords();
    }
    return this;
  }

  get log(): string {
    return JSON.stringify(this.error.mock.calls);
  }
}

async function restartedWith(...files: string[]): Promise<Gateway> {
  const first = new Gateway();
  for (const file of files) expect(await first.lock(file)).toBe("GRANTED");
  return new Gateway();
}

async function afterFailedReclaim(): Promise<Gateway> {
  const gateway = await restartedWith("a");
  taken.add("a");
  expect(await gateway.reclaim("a")).toBe("DENIED");
  taken.clear();
  return gateway;
}

test("a machine waits only for its locked files, and only until it has reclaimed", async () => {
  for (let gateway = await restartedWith("a"), round = 0; round < 2; round++, gateway = new Gateway()) {
    expect([gateway.use("a"), gateway.use("b"), gateway.use("a", "127.0.0.2")]).toEqual(["DELAY", "OK", "OK"]);
    expect(await gateway.reclaim("a")).toBe("GRANTED");
    await gateway.pass(3);
    expect([gateway.use("a"), gateway.log]).toEqual(["OK", "[]"]);
    await gateway.pass();
  }
});

test("a slow reclaim keeps the machine waiting", async () => {
  const [gateway, opened] = [await restartedWith("a"), Promise.withResolvers<void>()];
  gateway.opening = opened.promise;
  const reclaimed = gateway.reclaim("a");
  expect((await gateway.pass(5)).use("a")).toBe("DELAY");
  opened.resolve();
  expect(await reclaimed).toBe("GRANTED");
});

test("a lock that ended just before a crash causes no error", async () => {
  const first = new Gateway();
  await first.lock("a");
  await first.unlock("a");
  expect([(await new Gateway().pass()).use("a"), stored]).toEqual(["OK", []]);
});

test("after a failed reclaim the file fails until that process has unlocked all of it", async () => {
  const gateway = await (await afterFailedReclaim()).pass();
  expect([gateway.use("a"), gateway.use("b"), gateway.use("a", "127.0.0.2")]).toEqual(["IO", "OK", "OK"]);
  expect(gateway.log).toContain("cfs gateway nfs disconnect 127.0.0.1");
  await gateway.unlock("a", 2);
  await gateway.unlock("a", 1, 10, 80);
  await gateway.unlock("a", 1, 0, 10);
  expect(gateway.use("a")).toBe("IO");
  await gateway.unlock("a", 1, 90, 10);
  expect([gateway.use("a"), stored]).toEqual(["OK", []]);
});

test("a loss outlasts further restarts, with or without a second reclaim", async () => {
  await afterFailedReclaim();
  expect((await new Gateway().pass()).use("a")).toBe("IO");
  await new Gateway().lock("b");
  const gateway = new Gateway();
  expect([await gateway.reclaim("a"), await gateway.reclaim("b")]).toEqual(["DENIED", "GRANTED"]);
  await gateway.unlock("a");
  expect((await gateway.pass()).use("a")).toBe("OK");
});

test("a machine that returns after the grace period is notified, and loses only its old locks", async () => {
  isReachable = false;
  const gateway = await (await restartedWith("a")).pass(5 * leaseSeconds);
  expect([gateway.use("a"), await gateway.lock("b")]).toEqual(["DELAY", "GRANTED"]);
  isReachable = true;
  await gateway.pass(1);
  expect(gateway.locks.lost.isUnheard(client)).toBe(false);
  expect([await gateway.reclaim("a"), await gateway.reclaim("b")]).toEqual(["DENIED", "GRANTED"]);
  await gateway.pass();
  expect([gateway.use("a"), gateway.use("b")]).toEqual(["IO", "OK"]);
  expect(await new Gateway().reclaim("b")).toBe("GRANTED");
});

test("a machine that cannot be notified gets errors, and the log names the way out", async () => {
  isReachable = false;
  for (const gateway of [await restartedWith("a"), new Gateway()]) {
    expect(gateway.use("a")).toBe("DELAY");
    await gateway.pass();
    expect([gateway.use("a"), gateway.use("b")]).toEqual(["IO", "OK"]);
    expect(gateway.log).toMatch(/rpc\.statd.*cfs gateway nfs disconnect 127\.0\.0\.1/);
  }
  const gateway = new Gateway();
  await gateway.locks.takeAway(client);
  expect([gateway.use("a"), stored]).toEqual(["OK", []]);
});

test("a new lock does not let a machine reclaim one for which it has missed the grace period", async () => {
  isReachable = false;
  const gateway = await (await restartedWith("a")).pass();
  await gateway.lock("b");
  await gateway.pass();
  expect(await new Gateway().reclaim("a")).toBe("DENIED");
});

test.each(["this release", "0.4.0"])("after a takeover that came too late for %s, a free lock is lost too", async (release) => {
  await new Gateway().lock("a");
  stored = afterLapse([...(release === "0.4.0" ? [client] : stored), "a client of NFSv4"]);
  const gateway = new Gateway();
  expect([gateway.locks.grace.secondsLeft, gateway.use("a"), await gateway.reclaim("a")]).toEqual([0, "DELAY", "DENIED"]);
  await gateway.pass();
  expect([gateway.use("a"), gateway.use("b")]).toEqual(["IO", "OK"]);
});

test("a lock that was lost in an outage cannot be reclaimed", async () => {
  const first = new Gateway();
  await first.lock("a");
  first.tree.isLost = true;
  expect(first.use("a")).toBe("IO");
  await first.locks.close();
  await first.locks.updateRecords();
  expect([stored.includes(client), await new Gateway().reclaim("a")]).toEqual([true, "DENIED"]);
});

test("a disconnect turns locks into losses, which an unlock or a second disconnect ends", async () => {
  const first = new Gateway();
  for (const file of ["a", "b"]) await first.lock(file);
  await first.locks.takeAway(client);
  await first.unlock("b");
  for (const gateway of [first, new Gateway()]) expect([gateway.use("a"), gateway.use("b")]).toEqual(["IO", "OK"]);
  const gateway = new Gateway();
  expect([...gateway.locks.clients]).toEqual([client]);
  await gateway.locks.takeAway(client);
  expect([gateway.use("a"), stored]).toEqual(["OK", []]);
});

test("a reboot of the machine ends its losses and its wait", async () => {
  const gateway = await afterFailedReclaim();
  await gateway.rebootClient();
  expect([gateway.use("a"), new Gateway().use("a")]).toEqual(["OK", "OK"]);
});

test("a machine with too many losses gets errors for all files", async () => {
  const gateway = new Gateway();
  for (let index = 0; index < 1100; index++) await gateway.lock(`file ${index}`);
  await gateway.locks.takeAway(client);
  expect([gateway.use("file 1099"), new Gateway().use("other"), stored.length]).toEqual(["IO", "IO", 1]);
  await gateway.rebootClient();
  expect(gateway.use("file 1099")).toBe("OK");
});

test("many locks cost few writes, and each of their files is covered", async () => {
  const gateway = new Gateway();
  for (let index = 0; index < 500; index++) await gateway.lock(`file ${index}`, index);
  expect(saveCount).toBe(17);
  expect([new Gateway().use("file 499"), new Gateway().use("other")]).toEqual(["DELAY", "DELAY"]);
  await gateway.locks.updateRecords();
  expect([new Gateway().use("file 499"), new Gateway().use("other")]).toEqual(["DELAY", "OK"]);
});

test("the records of 0.4.0 allow reclaims, and a failed one is a loss", async () => {
  [stored, taken] = [[client], new Set(["b"])];
  const gateway = new Gateway();
  expect([await gateway.reclaim("a"), await gateway.reclaim("b")]).toEqual(["GRANTED", "DENIED"]);
  expect([gateway.use("a"), gateway.use("b")]).toEqual(["OK", "IO"]);
});

test("0.4.0, which takes each record for a client, finds the machine once", async () => {
  await (await afterFailedReclaim()).lock("b", 2, true);
  expect(stored).toEqual(expect.arrayContaining([`held 7462 ${client}`, `lost 7461 1 0 99 ${client}`]));
  expect(stored.filter((key) => nlmClientOf(key) !== null)).toEqual([client]);
});
