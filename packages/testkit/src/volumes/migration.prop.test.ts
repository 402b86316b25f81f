/**
 * A guest that never flushes moves between two gateways, while they lose their sessions and a
 * command ends the migration. It must always read what was last answered to it.
 */
import { setImmediate } from "node:timers/promises";
import { CfsError } from "@cfs/core";
import type { Random } from "@cfs/core";
import { seededRandom } from "@cfs/storage";
import type { OpenExport } from "@cfs/volumes";
import { assert, expect, test, vi } from "vitest";
import { MemoryServer } from "../memory-server.ts";
import { below, clusterBed, readBytes } from "./bed.ts";

type Gateway = Awaited<ReturnType<typeof clusterBed>>;
const seeds = [...new Array(process.env["CFS_LONG"] === "1" ? 200 : 6).keys()];
const placeBytes = 8192;
const placeCount = 6;

class Trial {
  readonly server = new MemoryServer({ placement: { shardCount: 2, isScattered: false } });
  readonly random: Random;
  /** For each place: the value that was last answered. */
  readonly values: number[] = new Array<number>(placeCount).fill(0);
  /** So many calls of the vfs pass until one loses its session. */
  callsToLoss = Infinity;
  #outage: Promise<void> | null = null;
  /** It is cut off until `reconnect`. */
  #away: Gateway | null = null;
  #lastValue = 0;

  constructor(seed: number) {
    this.random = seededRandom(seed + 1);
  }

  chance(share: number): boolean {
    return this.random.next() < share;
  }

  async dawdle(turnsMax: number): Promise<void> {
    for (let turns = below(this.random, turnsMax); turns > 0; turns--) await setImmediate();
  }

  /** What it sends from now on is lost with its session. */
  async cutOff({ remote }: Gateway): Promise<void> {
    remote.pause();
    await setImmediate();
    await this.server.loseSession(remote, "cut off");
  }

  /** The end of an outage must not repair the next one. */
  async endLosses(): Promise<void> {
    this.callsToLoss = Infinity;
    await this.#outage;
  }

  async gateway(): Promise<Gateway> {
    const gateway = await clusterBed(this.server);
    for (const name of ["setXattr", "removeXattr", "listXattr", "sync", "write", "read"] as const) {
      const call = gateway.vfs[name].bind(gateway.vfs) as (...args: unknown[]) => unknown;
      const faulty = async (...args: unknown[]): Promise<unknown> => {
        await this.dawdle(3);
        if (gateway === this.#away || this.callsToLoss-- !== 0) return call(...args);
        this.#outage = this.cutOff(gateway)
          .then(() => this.dawdle(60))
          .then(() => gateway.remote.resume());
        const result = Promise.resolve().then(() => call(...args));
        await Promise.allSettled([result, this.#outage]);
        return result;
      };
      Object.assign(gateway.vfs, { [name]: faulty });
    }
    return gateway;
  }

  /** False if the disk is fenced. */
  async write({ disk }: OpenExport, place = below(this.random, placeCount)): Promise<boolean> {
    const value = this.chance(0.2) ? 0 : ++this.#lastValue;
    try {
      await (value === 0 ? disk.zero(place * placeBytes, placeBytes) : disk.write(place * placeBytes, Buffer.alloc(placeBytes, value)));
      this.values[place] = value;
      return true;
    } catch (reason) {
      assert.include(CfsError.from(reason).message, "was detached");
      return false;
    }
  }

  async verify({ disk }: OpenExport): Promise<void> {
    const bytes = await readBytes(disk, 0, placeCount * placeBytes);
    assert.deepEqual(
      this.values.map((_, place) => bytes[place * placeBytes]),
      this.values,
    );
  }

  /** The gateway answers a write, if it may, and then loses it. It stays cut off. */
  async loseWrite(gateway: Gateway, guest: OpenExport): Promise<{ readonly late: Promise<boolean> }> {
    this.#away = gateway;
    gateway.remote.pause();
    const late = this.write(guest);
    for (let turn = 0; turn < 5; turn++) await setImmediate();
    await this.cutOff(gateway);
    return { late };
  }

  reconnect(): void {
    this.#away?.remote.resume();
    this.#away = null;
  }
}

async function prepare(trial: Trial, admin: Gateway, from: Gateway, guest: OpenExport, client: string): Promise<string> {
  const tickUntil = async (isDone: () => Promise<boolean>): Promise<void> => {
    for (; !(await isDone()); await setImmediate()) from.tick();
  };
  expect(await trial.write(guest)).toBe(true);
  if (trial.chance(0.5)) {
    const { late } = await trial.loseWrite(from, guest);
    trial.reconnect();
    expect(await late).toBe(true);
  }
  await tickUntil(async () => (await admin.volumes.describe("db")).isWriterConnected);
  const begin = (): ReturnType<typeof admin.volumes.migrate> => admin.volumes.migrate("db", client);
  // A gateway that has lost its lock can overtake the command, which then says "try again".
  const beginning = begin().catch((reason: unknown) =>
    CfsError.from(reason).code === "AGAIN" ? begin() : Promise.reject(CfsError.from(reason)),
  );
  while ((await admin.volumes.describe("db")).migration === null) await setImmediate();
  const writing = trial.chance(0.5) && trial.dawdle(10).then(() => trial.write(guest));
  trial.callsToLoss = below(trial.random, 30);
  await tickUntil(async () => (await admin.volumes.describe("db")).migration?.state === "ready");
  await trial.endLosses();
  await writing;
  return (await beginning).exportName;
}

test.each(seeds)("one side has the right to write, with each answered write and no late one, seed %i", async (seed) => {
  const trial = new Trial(seed);
  const admin = await clusterBed(trial.server);
  // Real timers would make a seed depend on the machine.
  vi.spyOn(admin.volumes.catalog.parts.clock, "after").mockImplementation((_delayMs, wake) => {
    trial.dawdle(40).then(wake, wake);
    return () => {};
  });
  let [from, to] = [await trial.gateway(), await trial.gateway()];
  await admin.volumes.create("db", placeCount * placeBytes);
  let guest = await from.open((await admin.volumes.attach("db", "first")).exportName);
  for (let round = 0; round < 5; round++) {
    const client = `host${round}`;
    const target = await to.open(await prepare(trial, admin, from, guest, client));
    await readBytes(target.disk, 0, 512);
    if (trial.chance(0.15)) await admin.volumes.snapshot("db", client);
    if (trial.chance(0.5)) expect(await trial.write(guest)).toBe(true);
    const outage = trial.chance(0.5) ? await trial.loseWrite(from, guest) : null;
    if (trial.chance(0.5)) await trial.verify(target);

    trial.callsToLoss = below(trial.random, 25);
    const command = trial.chance(0.4) ? "cancelMigration" : "finishMigration";
    const racing = Promise.allSettled([trial.dawdle(30).then(() => admin.volumes[command]("db", client, true))]);
    const hasMoved = await trial.dawdle(10).then(() => trial.write(target));
    const [{ status }] = await racing;
    await trial.endLosses();
    if (command === "cancelMigration") expect(status).toBe(hasMoved ? "rejected" : "fulfilled");
    expect((await admin.volumes.describe("db")).writer === client).toBe(hasMoved);

    trial.reconnect();
    if (outage !== null) expect(await outage.late).toBe(!hasMoved);
    const loser = hasMoved ? guest : target;
    expect(await trial.write(loser)).toBe(false);
    await Promise.allSettled([loser.close()]);
    if (hasMoved) [from, to, guest] = [to, from, target];
    from.tick();
    await trial.verify(guest);
  }
  await guest.close();
  await trial.verify(await admin.open("db/ro"));
  for (const { backend, exports } of [from, to, admin]) await exports.close().then(() => backend.close());
  expect(trial.server.divergences).toEqual([]);
});
