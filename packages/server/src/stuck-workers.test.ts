/**
 * Each worker and queue of a real server gets stuck in turn. Only the time of the watches is moved.
 */
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { adminService } from "@cfs/api";
import { CfsError, silentLogger, systemClock, WorkWatches } from "@cfs/core";
import type { WaitingWork } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Worker } from "@cfs/engine";
import { Workers } from "@cfs/engine/testing";
import { lookMs, Notifier } from "@cfs/notices";
import type { View } from "@cfs/notices";
import { hookTarget, Inbox } from "@cfs/notices/testing";
import { UnaryClient } from "@cfs/rpc";
import { MemoryStore, S3Store } from "@cfs/tier/testing";
import { expect, onTestFinished, test, vi } from "vitest";
import { startServer } from "./main.ts";
import { NodeNotices } from "./notices/node-notices.ts";

const patiently = { timeoutMs: 30_000 };
const often = { interval: 5, timeout: 20_000 };

/** Takes over the watches, the steps and the notifier of the next server. */
class Faults {
  readonly clock = new ManualClock();
  readonly watches = new WorkWatches(this.clock);
  readonly workers = new Map<string, Worker>();
  readonly steps = new Map<string, () => Promise<void>>();
  readonly queues = new Map<string, WaitingWork[]>();
  readonly starts = vi.spyOn(NodeNotices.prototype, "start");
  readonly looks = vi.spyOn(Notifier.prototype, "look");

  constructor() {
    const { watches, workers, steps, queues } = this;
    const [add, remove] = [watches.add.bind(watches), watches.remove.bind(watches)];
    Object.defineProperty(watches, "waits", Object.getOwnPropertyDescriptor(WorkWatches.prototype, "waits") ?? {});
    vi.spyOn(WorkWatches.prototype, "add").mockImplementation((plan) =>
      add({ ...plan, queue: () => queues.get(plan.name) ?? plan.queue?.() ?? [] }),
    );
    vi.spyOn(WorkWatches.prototype, "remove").mockImplementation(remove);
    vi.spyOn(WorkWatches.prototype, "waits", "get").mockImplementation(() => watches.waits);
    // oxlint-disable-next-line typescript/unbound-method -- it gets its object below
    const addWorker = Workers.prototype.add;
    vi.spyOn(Workers.prototype, "add").mockImplementation(function (this: Workers, plan) {
      const worker = addWorker.call(this, { ...plan, step: () => (steps.get(plan.name) ?? plan.step)() });
      workers.set(plan.name, worker);
      return worker;
    });
    onTestFinished(() => void vi.restoreAllMocks());
  }

  async step(name: string, step: () => Promise<void>): Promise<void> {
    const begun = Promise.withResolvers<void>();
    this.steps.set(name, () => (begun.resolve(), step()));
    this.workers.get(name)?.resume(0);
    await begun.promise;
    await new Promise(setImmediate);
  }

  /** Others must show that they go on, so the time passes in parts. */
  async pass(seconds: number): Promise<void> {
    for (let left = seconds; left > 0; left -= 20) {
      this.clock.advance(20_000);
      // A watch looks at its queue only when it is asked.
      void this.watches.waits;
      await new Promise(setImmediate);
    }
  }

  /** What the server gives to its notifier now; undefined in its first seconds. */
  async view(): Promise<View | undefined> {
    this.looks.mockClear();
    await (this.starts.mock.contexts[0] as NodeNotices).look();
    return this.looks.mock.lastCall?.[0];
  }
}

/** The titles of the messages of one minute. */
async function noticesOf(view: View): Promise<string[]> {
  const [clock, inbox] = [new ManualClock(), new Inbox()];
  const source = () => ({ name: "test", sender: "", dashboard: "", statusCommand: "" });
  const notifier = new Notifier({ clock, logger: silentLogger, source, keep: async () => undefined, send: inbox.send });
  await notifier.add(hookTarget("ops"));
  for (let ms = 0; ms < 60_000; ms += lookMs) {
    clock.advance(lookMs);
    notifier.look(view);
    await notifier.whenIdle();
  }
  return inbox.take();
}

async function openServer(stack: AsyncDisposableStack) {
  const home = mkdtempSync(join(tmpdir(), "cfs-stuck-"));
  stack.defer(() => rmSync(home, { recursive: true, force: true }));
  const data = ["a", "b"].map((name) => join(home, name));
  for (const path of data) mkdirSync(path);
  const store = new MemoryStore();
  // An origin makes requests of its own, and finds an empty bucket.
  const request = (call: (client: object) => unknown): unknown =>
    call({ listObjectsV2: async () => ({ $metadata: {}, IsTruncated: false }) });
  vi.spyOn(S3Store, "open").mockResolvedValue(Object.assign(store, { request, close: () => undefined }) as unknown as S3Store);
  const own = { host: "127.0.0.1", port: 0 };
  const plain = { degraded: false, shardCount: 1, isScattered: false, labels: [], join: null, authoritySecret: null, advertise: [] };
  const server = await startServer(
    { ...plain, data, listen: own, http: own, isInit: false, home, logLevel: "error" },
    { writeLog: () => undefined },
  );
  stack.defer(() => server.close());
  const client = stack.use(await UnaryClient.open({ clock: systemClock() }, server.address, patiently));
  const origin = `http://127.0.0.1:${server.httpAddress?.port}`;
  await client.call(adminService.tierSet, { url: "s3://bucket/fs", endpoint: origin, key: "k".repeat(43), options: null }, patiently);
  await client.call(adminService.originAdd, { path: "/data", url: "s3://other", endpoint: origin }, patiently);
  return { client, origin };
}

test("each worker and queue that fails or hangs shows in the status, a metric and a notice", { timeout: 180_000 }, async () => {
  const faults = new Faults();
  await using stack = new AsyncDisposableStack();
  const { client, origin } = await openServer(stack);
  const notices = faults.starts.mock.contexts[0] as NodeNotices;
  const receiver = stack.use(createServer((_request, reply) => void reply.end()).listen(0, "127.0.0.1"));
  await once(receiver, "listening");
  await notices.notifier.add(hookTarget("ops", "json", { url: `http://127.0.0.1:${(receiver.address() as AddressInfo).port}/` }));
  await expect.poll(() => faults.view(), { timeout: 60_000 }).toBeDefined();

  const warnings = async () =>
    (await client.call(adminService.health, {}, patiently)).verdict?.reasons
      .filter(({ level }) => level !== "note")
      .map(({ text }) => text);
  const expectStuck = async (name: string, words: string): Promise<void> => {
    const text = expect.stringMatching(`the worker ${name} of server 1 .*${words}`) as unknown;
    expect(await warnings()).toEqual([text]);
    const metrics = await (await fetch(`${origin}/metrics`)).text();
    expect(metrics.match(/^cfs_worker_stuck.* 1$/gm)).toEqual([`cfs_worker_stuck{worker="${name}"} 1`]);
    expect(await noticesOf((await faults.view()) as View)).toEqual([text]);
    const { workers } = await client.call(adminService.workerList, {}, patiently);
    expect(workers.filter(({ isStuck }) => isStuck)).toMatchObject([{ name, state: "WORKER_FAILING" }]);
  };
  const expectCure = async (name: string): Promise<void> => {
    for (const planted of [faults.steps, faults.queues]) planted.delete(name);
    await expect.poll(() => faults.pass(20).then(warnings), often).toEqual([]);
  };

  const names = faults.watches.waits.map(({ name }) => name);
  expect(names).toEqual(
    expect.arrayContaining(["packer", "tier-collector", "tier-evictor", "origins", "webhooks", "journal", "transactions"]),
  );
  for (const name of names) {
    const isWorker = faults.workers.has(name);
    for (let count = 0; count < 4; count++) {
      if (isWorker) await faults.step(name, () => Promise.reject(new CfsError("IO", "planted")));
      else faults.queues.set(name, [{ id: count, error: "IO: planted" }]);
      // A success clears nothing.
      if (isWorker) await faults.step(name, () => Promise.resolve());
      await faults.pass(20);
    }
    await vi.waitFor(() => expectStuck(name, "IO: planted"), often);
    await expectCure(name);

    const hang = Promise.withResolvers<void>();
    stack.defer(() => hang.resolve());
    if (isWorker) await faults.step(name, () => hang.promise);
    else faults.queues.set(name, [{ id: "the same" }]);
    await faults.pass(220);
    // Real work that was under way meanwhile has aged too, until it ends.
    await vi.waitFor(() => faults.pass(20).then(() => expectStuck(name, "has made no progress")), often);
    hang.resolve();
    await expectCure(name);
  }
});
