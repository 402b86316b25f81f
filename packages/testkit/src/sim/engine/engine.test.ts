import { CfsError } from "@cfs/core";
import { openPlain } from "@cfs/storage";
import { expect, test } from "vitest";

import { EventQueue } from "./event-queue.ts";
import { SimClock } from "./sim-clock.ts";
import { SimDisk } from "./sim-disk.ts";
import { SimNetwork } from "./sim-network.ts";
import { SimProcess } from "./sim-process.ts";
import { SimRandom } from "./sim-random.ts";
import { Simulation } from "./simulation.ts";
import { Trace } from "./trace.ts";

test("events run by time, and in the order of scheduling within one moment", () => {
  const queue = new EventQueue();
  const random = new SimRandom(7);
  const ran: { atUs: number; order: number }[] = [];
  for (let order = 0; order < 2000; order++) {
    const delayUs = random.below(50);
    const event = queue.schedule(delayUs, () => ran.push({ atUs: queue.nowUs, order }));
    if (order % 10 === 3) queue.cancel(event);
  }
  while (queue.runNext(100)) void 0;
  expect(ran.length).toBe(1800);
  expect(ran).toEqual(ran.toSorted((one, other) => one.atUs - other.atUs || one.order - other.order));
  expect(queue.nowUs).toBe(100);
});

test("an event may schedule others; what lies behind the end waits", () => {
  const queue = new EventQueue();
  const ran: number[] = [];
  const again = (): void => {
    ran.push(queue.nowUs);
    queue.schedule(10, again);
  };
  again();
  while (queue.runNext(35)) void 0;
  expect(ran).toEqual([0, 10, 20, 30]);
  while (queue.runNext(45)) void 0;
  expect(ran).toEqual([0, 10, 20, 30, 40]);
});

test("one seed is one sequence, and a fork does not depend on what was drawn before", () => {
  const one = new SimRandom(42);
  const other = new SimRandom(42);
  expect([one.bits(), one.bits(), one.bits()]).toEqual([other.bits(), other.bits(), other.bits()]);
  expect(one.fork("network").bits()).toBe(new SimRandom(42).fork("network").bits());
  expect(one.fork("network").bits()).not.toBe(one.fork("disk").bits());
  expect(new SimRandom(1).bits()).not.toBe(new SimRandom(2).bits());
  // As drawn when the generator was written: a change of these changes every named seed.
  expect([new SimRandom(42).bits(), new SimRandom(2 ** 33 + 1).bits()]).toEqual([660_444_221, 1_889_578_042]);
});

test("draws are even and stay in their range", () => {
  const random = new SimRandom(3);
  const counts = new Array<number>(10).fill(0);
  for (let draw = 0; draw < 100_000; draw++) {
    const value = random.below(10);
    counts[value] = (counts[value] as number) + 1;
  }
  expect(Math.min(...counts)).toBeGreaterThan(9_500);
  expect(Math.max(...counts)).toBeLessThan(10_500);
  expect(random.shuffled([1, 2, 3, 4]).toSorted((one, other) => one - other)).toEqual([1, 2, 3, 4]);
  expect(random.chance(0)).toBe(false);
  expect(random.chance(1)).toBe(true);
});

test("a paused process does everything late, a crashed one never, and a new life hears nothing of the old", () => {
  const queue = new EventQueue();
  const process = new SimProcess(1, queue, new SimRandom(1));
  const done: string[] = [];
  process.start();
  process.after(10, () => done.push(`first at ${queue.nowUs}`));
  process.pause();
  while (queue.runNext(20)) void 0;
  expect(done).toEqual([]);
  process.resume();
  while (queue.runNext(30)) void 0;
  expect(done).toEqual(["first at 20"]);
  process.after(10, () => done.push("never"));
  process.crash();
  process.start();
  while (queue.runNext(60)) void 0;
  expect(done).toEqual(["first at 20"]);
});

test("what waited for a paused process comes in drawn orders, timers and arrivals each in their own", () => {
  const orders = new Set<string>();
  for (let seed = 1; seed <= 100; seed++) {
    const queue = new EventQueue();
    const process = new SimProcess(1, queue, new SimRandom(seed));
    const done: string[] = [];
    process.start();
    process.timer(10, () => done.push("t1"));
    process.after(20, () => done.push("a1"));
    process.timer(30, () => done.push("t2"));
    process.after(40, () => done.push("a2"));
    process.pause();
    while (queue.runNext(50)) void 0;
    process.resume();
    while (queue.runNext(60)) void 0;
    expect(done.filter((what) => what.startsWith("t"))).toEqual(["t1", "t2"]);
    expect(done.filter((what) => what.startsWith("a"))).toEqual(["a1", "a2"]);
    orders.add(done.join(" "));
  }
  expect([...orders].toSorted()).toEqual(["a1 a2 t1 t2", "a1 t1 a2 t2", "a1 t1 t2 a2", "t1 a1 a2 t2", "t1 a1 t2 a2", "t1 t2 a1 a2"]);
});

test("a timer that is due in a pause can still be cancelled by what comes before it", () => {
  for (let seed = 1; seed <= 20; seed++) {
    const queue = new EventQueue();
    const process = new SimProcess(1, queue, new SimRandom(seed));
    const done: string[] = [];
    process.start();
    const cancel = process.timer(10, () => done.push("timer"));
    process.after(5, () => {
      done.push("arrival");
      cancel();
    });
    process.pause();
    while (queue.runNext(20)) void 0;
    process.resume();
    while (queue.runNext(30)) void 0;
    expect(done.at(-1)).toBe("arrival");
  }
});

test("a drifting clock stays monotonic, and its timers keep to it", () => {
  const queue = new EventQueue();
  const process = new SimProcess(1, queue, new SimRandom(1));
  process.start();
  const clock = new SimClock(process, queue);
  const beganMs = clock.monotonicMs();
  clock.setRate(1.1);
  let firedAtMs = 0;
  clock.after(1100, () => (firedAtMs = clock.monotonicMs()));
  while (queue.runNext(999_000)) void 0;
  expect(firedAtMs).toBe(0);
  while (queue.runNext(1_001_000)) void 0;
  expect(firedAtMs - beganMs).toBeCloseTo(1100, 1);
  process.drift.wallOffsetMs = -3_600_000;
  const before = clock.monotonicMs();
  expect(clock.monotonicMs()).toBe(before);
  expect(clock.wallTime().sec).toBe(1_700_000_000 + 1 - 3600);
});

function network(seed: number): {
  readonly queue: EventQueue;
  readonly network: SimNetwork<number>;
  readonly got: number[];
  readonly receiver: SimProcess;
} {
  const queue = new EventQueue();
  const net = new SimNetwork<number>({ queue, random: new SimRandom(seed) });
  const receiver = new SimProcess(2, queue, new SimRandom(1));
  receiver.start();
  const got: number[] = [];
  net.attach(receiver, (_from, message) => got.push(message));
  return { queue, network: net, got, receiver };
}

test("what a wire makes of a message is made when it is sent, and opened once for each copy", () => {
  const queue = new EventQueue();
  const sent: string[] = [];
  const wire =
    (message: number[]): (() => number[]) =>
    () => [...message];
  const net = new SimNetwork<number[]>({ queue, random: new SimRandom(1), wire: (message) => (sent.push(message.join()), wire(message)) });
  net.faults.duplicateRate = 1;
  const receiver = new SimProcess(2, queue, new SimRandom(1));
  receiver.start();
  const got: number[][] = [];
  net.attach(receiver, (_from, message) => got.push(message));
  net.send(1, 2, [7]);
  expect(sent).toEqual(["7"]);
  while (queue.runNext(1e6)) void 0;
  expect(got).toEqual([[7], [7]]);
  expect(got[0]).not.toBe(got[1]);
});

test("a calm network delivers everything; loss, doubles and disorder come at their rates", () => {
  const { queue, network: net, got } = network(1);
  for (let message = 0; message < 100; message++) net.send(1, 2, message);
  while (queue.runNext(1e6)) void 0;
  expect(got.toSorted((one, other) => one - other)).toEqual(Array.from({ length: 100 }, (_, at) => at));
  got.length = 0;
  Object.assign(net.faults, { lossRate: 0.3, duplicateRate: 0.5, lateRate: 0.2, lateMaxUs: 500_000 });
  for (let message = 0; message < 10_000; message++) net.send(1, 2, message);
  while (queue.runNext(1e8)) void 0;
  expect(new Set(got).size).toBeGreaterThan(6_700);
  expect(new Set(got).size).toBeLessThan(7_300);
  expect(got.length / new Set(got).size).toBeCloseTo(1.5, 1);
  expect(got).not.toEqual(got.toSorted((one, other) => one - other));
});

test("a cut is one way, also for what is under way, and needs as many repairs as cuts", () => {
  const { queue, network: net, got } = network(1);
  net.send(1, 2, 1);
  net.cut(1, 2);
  net.cut(1, 2);
  net.repair(1, 2);
  net.send(1, 2, 2);
  while (queue.runNext(1e6)) void 0;
  expect(got).toEqual([]);
  expect(net.isCut(2, 1)).toBe(false);
  net.repair(1, 2);
  net.send(1, 2, 3);
  while (queue.runNext(2e6)) void 0;
  expect(got).toEqual([3]);
});

test("messages under way do not reach the next life of their receiver", () => {
  const { queue, network: net, got, receiver } = network(1);
  net.send(1, 2, 1);
  receiver.crash();
  receiver.start();
  while (queue.runNext(1e6)) void 0;
  expect(got).toEqual([]);
});

test("a kill keeps what was written, a power failure only what was synced", async () => {
  const sim = new Simulation({ seed: 5 });
  const process = new SimProcess(1, sim.queue, new SimRandom(1));
  const disk = new SimDisk({ queue: sim.queue, random: new SimRandom(9) });
  const found: string[] = [];
  const story = async (): Promise<void> => {
    const io = disk.mount(process);
    const file = await io.open("/log", { ...openPlain, create: true });
    await io.syncDirectory("/");
    await io.write(file, [Buffer.from("synced")], 0);
    await io.syncData(file);
    await io.write(file, [Buffer.alloc(512 * 64, 0x78)], 512);
    found.push("written");
    const again = disk.mount(process);
    const bytes = new Uint8Array(512 * 65);
    const count = await again.read(await again.open("/log", openPlain), bytes, 0);
    found.push(`${count}`);
    disk.losePower();
    const after = await disk.mount(process).open("/log", openPlain);
    await io.read(after, bytes.fill(0), 0);
    found.push(Buffer.from(bytes.subarray(0, 6)).toString(), String(bytes.subarray(512).filter((byte) => byte === 0x78).length / 512));
  };
  process.start();
  let told: Promise<void> = Promise.resolve();
  process.after(0, () => {
    told = story();
  });
  await sim.run(1e6);
  await told;
  expect(found.slice(0, 3)).toEqual(["written", String(512 * 65), "synced"]);
  expect(Number(found[3])).toBeLessThan(64);
});

test("an answer of the disk does not reach the next life", async () => {
  const sim = new Simulation({ seed: 5 });
  const process = new SimProcess(1, sim.queue, new SimRandom(1));
  const disk = new SimDisk({ queue: sim.queue, random: new SimRandom(9) });
  let isAnswered = false;
  process.start();
  process.after(
    0,
    () =>
      void disk
        .mount(process)
        .list("/")
        .then(() => (isAnswered = true)),
  );
  sim.queue.schedule(1, () => {
    process.crash();
    process.start();
  });
  await sim.run(1e6);
  expect(isAnswered).toBe(false);
});

test("promises of one event are over before the next event, however long their chain is", async () => {
  const sim = new Simulation({ seed: 1 });
  const order: string[] = [];
  for (let event = 0; event < 200; event++) {
    sim.queue.schedule(event, () => {
      const work = async (): Promise<void> => {
        for (let step = 0; step < 30; step++) await Promise.resolve();
        order.push(`end ${event}`);
      };
      work().catch(sim.fail.bind(sim));
      order.push(`begin ${event}`);
    });
  }
  await sim.run(1000);
  expect(order).toEqual(Array.from({ length: 200 }, (_, event) => [`begin ${event}`, `end ${event}`]).flat());
});

test("time and chance of the machine are refused while a simulation runs, and are there again afterwards", async () => {
  const uses: readonly (() => unknown)[] = [() => Date.now(), () => Math.random(), () => setTimeout(() => void 0, 1)];
  for (const use of uses) {
    const sim = new Simulation({ seed: 1 });
    sim.queue.schedule(0, () => void use());
    expect(() => sim.runSync(10)).toThrow("was called in a simulation");
  }
  const swallowed = new Simulation({ seed: 1 });
  swallowed.queue.schedule(0, () => {
    Promise.resolve()
      .then(() => Math.random())
      .catch(() => 0);
  });
  await expect(swallowed.run(10)).rejects.toThrow("Math.random was called in a simulation");
  expect(Math.random()).toBeLessThan(1);
  expect(Date.now()).toBeGreaterThan(1.6e12);
});

test("a timer that other work has left may use the machine, but what the caller set off may not", async () => {
  const sim = new Simulation({ seed: 1 });
  const times: number[] = [];
  using _timer = setInterval(() => times.push(Date.now()), 1);
  const again = () => void sim.queue.schedule(1, again);
  again();
  await sim.run(1e12, () => times.length >= 3);
  expect(times[2]).toBeGreaterThan(1.6e12);
  Promise.resolve()
    .then(() => 0)
    .then(() => Math.random())
    .catch(() => 0);
  await expect(sim.run(sim.nowUs + 10)).rejects.toThrow("Math.random was called in a simulation");
});

test("a failure of a promise that nobody heard ends the run", async () => {
  const sim = new Simulation({ seed: 1 });
  const unheard: Promise<never>[] = [];
  sim.queue.schedule(0, () => {
    const heard = Promise.reject(new Error("nobody hears this"));
    unheard.push(heard);
  });
  await expect(sim.run(10)).rejects.toThrow("nobody hears this");
});

test("a defect ends the run, also if the code turns it into an error and goes on", async () => {
  const sim = new Simulation({ seed: 1 });
  sim.queue.schedule(0, () => void CfsError.from(new CfsError("IO", "an ordinary error")));
  sim.queue.schedule(1, () => void CfsError.from(new TypeError("a defect")));
  await expect(sim.run(10)).rejects.toThrow("a defect");
});

test("the trace tells runs apart by what, who, when, and every detail", () => {
  const hashOf = (...event: Parameters<Trace["event"]>): string => {
    const trace = new Trace();
    trace.event(...event);
    return trace.hash;
  };
  const hashes = [
    hashOf(1, 1, "elected", 1),
    hashOf(2, 1, "elected", 1),
    hashOf(1, 2, "elected", 1),
    hashOf(1, 1, "deposed", 1),
    hashOf(1, 1, "elected", 2),
    hashOf(1, 1, "elected", 2 ** 32 + 1),
    hashOf(1, 1, "elected", "1"),
    hashOf(1, 1, "elected"),
  ];
  expect(new Set(hashes).size).toBe(hashes.length);
  const told = new Trace({ isTold: true });
  told.event(1_500_000, 3, "elected in term", 7);
  expect(told.story).toEqual(["    1.500000 n3   elected in term 7"]);
});
