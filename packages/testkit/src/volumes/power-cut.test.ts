import { MemoryStore } from "@cfs/object-store";
import { openPlain, seededRandom } from "@cfs/storage";
import type { Io, MemoryIo } from "@cfs/storage";
import { describe, expect, test } from "vitest";
import { turn } from "../vfs/fixture.ts";
import { below, fileBed, MiB, newDrive, readBytes, s3Bed } from "./bed.ts";
import type { Bed } from "./bed.ts";

const seedCount = process.env["CFS_LONG"] === "1" ? 200 : 3;
const places = [0, 1, 2, 256, 257, 1024, 1025, 2048].map((block) => block * 4096);

/** After `cut`, no call of this machine returns. */
class Machine {
  #isOn = true;

  use<T extends object>(target: T): T {
    const never = new Promise(() => {});
    const call = (method: (...args: unknown[]) => unknown, args: unknown[]): unknown => {
      const result = this.#isOn ? method.apply(target, args) : never;
      return result instanceof Promise ? result.then(turn, turn).then(() => (this.#isOn ? result : never)) : result;
    };
    return new Proxy(target, {
      get(_target, key) {
        const value: unknown = Reflect.get(target, key);
        return typeof value === "function" ? (...args: unknown[]) => call(value as () => unknown, args) : value;
      },
    });
  }

  cut(io: MemoryIo): void {
    this.#isOn = false;
    io.crash();
  }
}

/** For each volume and place: the value that was flushed, and those that were written after it. */
type Model = Map<string, number[][]>;

async function change(bed: Bed, model: Model, name: string, seed: number): Promise<never> {
  const random = seededRandom(seed);
  const values = model.get(name) as number[][];
  const { disk } = await bed.open(name);
  for (;;) {
    const index = below(random, places.length);
    const value = random.next() < 0.25 ? 0 : 1 + below(random, 255);
    values[index]?.push(value);
    await (value === 0 ? disk.zero(places[index] as number, 4096) : disk.write(places[index] as number, Buffer.alloc(4096, value)));
    // Some writers flush each change, which the file store learns to expect.
    if (seed % 3 !== 0 && random.next() < 0.8) continue;
    await disk.flush();
    for (const list of values) list.splice(0, list.length - 1);
    if (random.next() < 0.7) continue;
    model.delete(`${name}@s`);
    if ((await bed.volumes.describe(name)).snapshots.length > 0) await bed.volumes.delete(`${name}@s`);
    else await bed.volumes.snapshot(name, "s").then(() => model.set(`${name}@s`, structuredClone(values)));
  }
}

async function expectModel(bed: Bed, model: Model, where: string): Promise<void> {
  for (const [name, values] of model) {
    const opened = await bed.open(name);
    for (const [index, at] of places.entries()) {
      const found = [...new Set(await readBytes(opened.disk, at, 4096))];
      expect(values[index], `${where}, ${name} at ${at}`).toEqual(expect.arrayContaining(found));
      if (found.length > 1) await opened.disk.write(at, Buffer.alloc(4096, found[0]));
      values[index] = found.slice(0, 1);
    }
    await opened.close();
  }
}

const kinds = [
  { kind: "file", log: "/v/map", open: fileBed },
  { kind: "s3", log: "/v/log-1", open: (io: Io, store: MemoryStore) => s3Bed(io, store, { logBytesMax: 50_000 }) },
];

describe.each(kinds)("$kind", ({ log, open }) => {
  test("a power cut that tears writes loses nothing that was flushed", { timeout: 600_000 }, async () => {
    for (let seed = 1; seed <= seedCount; seed++) {
      const [io, store, random] = [await newDrive(seed), new MemoryStore(), seededRandom(seed)];
      const model: Model = new Map();
      for (let round = 0; round < 25; round++) {
        const machine = new Machine();
        const bed = await open(machine.use(io), machine.use(store));
        await expectModel(bed, model, `seed ${seed}, round ${round}`);
        if (round === 0)
          await bed.volumes.create("a", 16 * MiB).then(() =>
            model.set(
              "a",
              places.map(() => [0]),
            ),
          );
        else await bed.volumes.delete("b", true).then(() => model.delete("b@s"));
        await bed.volumes.clone("a", "b").then(() => model.set("b", structuredClone(model.get("a") ?? [])));
        const failure = Promise.race(["a", "b"].map((name) => change(bed, model, name, below(random, 1e9))));
        for (let left = below(random, 1500 * random.next() ** 2); left >= 0; left--) await Promise.race([turn(), failure]);
        machine.cut(io);
      }
    }
  });

  test("damage to the synced part of the log is not taken for a torn end", async () => {
    const [io, store] = [await newDrive(), new MemoryStore()];
    await (await open(io, store)).volumes.create("db", MiB);
    await io.write(await io.open(log, openPlain), [Buffer.from("?")], 100);
    await expect(open(io, store)).rejects.toThrow(`CORRUPT: ${log} is damaged`);
  });
});

test("a full disk refuses new data, and works again after a trim", async () => {
  const bed = await fileBed(await newDrive(1, 20 * MiB));
  const { disk } = await bed.newDisk("db", 64 * MiB);
  await disk.write(0, Buffer.alloc(3 * MiB, 1));
  await expect(disk.write(8 * MiB, Buffer.alloc(2 * MiB, 2))).rejects.toThrow("NO_SPACE");
  await disk.zero(0, 3 * MiB);
  await disk.flush();
  await disk.write(8 * MiB, Buffer.alloc(2 * MiB, 2));
});

test("a map that was cut after an orderly end does not bring back an older state", async () => {
  const io = await newDrive();
  const bed = await fileBed(io);
  await bed.volumes.create("db", MiB);
  await bed.backend.close();
  await io.truncate(await io.open("/v/map", openPlain), 100);
  await expect(fileBed(io)).rejects.toThrow("CORRUPT");
});
