/**
 * Needs root, FUSE and loop devices. Of 4 data and 2 parity drives on ext4, any two die during a
 * write load or after it, and the pool is killed. In every second round the power fails as well.
 */
import { setTimeout as delay } from "node:timers/promises";
import { expect, test } from "vitest";
import { isLong, seed, whySkipped } from "../settings.ts";
import { Writer } from "./load.ts";
import { expectHealthy, filesIn, PoolBed } from "./pool-bed.ts";

const rounds = Number(process.env["CFS_CRASH_ROUNDS"] ?? (isLong ? 100 : 4));
let state = seed + 1;
const below = (end: number): number => Math.floor(((state = (state * 48_271) % 0x7fff_ffff) / 0x7fff_ffff) * end);

async function crash(bed: PoolBed, writers: readonly Writer[], dying: readonly string[]): Promise<void> {
  const failures: unknown[] = [];
  const running = writers.map(async (writer) => failures.push(await writer.run()));
  const syncs = (): number => writers.reduce((sum, { syncCount }) => sum + syncCount, 0);
  const work = async (): Promise<void> => {
    for (const goal = syncs() + 1 + below(25); syncs() < goal && failures.length === 0;) await delay(1);
    await delay(below(20));
  };
  await work();
  for (const name of dying) {
    bed.shutDown(name);
    await work();
  }
  expect(failures).toEqual([]);
  await bed.kill();
  await Promise.all(running);
}

// Without mounts there is nothing to test.
test.skipIf(whySkipped("a pool") !== null)(
  `all synced bytes survive ${rounds} crashes (CFS_CRASH_SEED=${seed})`,
  { timeout: rounds * 60_000 },
  async () => {
    const bed = await PoolBed.mounted({ kind: "ext4", lines: ["blocksize 64", "placement roundrobin"] });
    const names = [...bed.data, ...bed.parity];
    const pairs = names.flatMap((one, at) => names.slice(at + 1).map((other) => [one, other]));
    // Half of these are deleted, so that the load shares its stripes with files that nobody
    // touches.
    for (let index = 0; index < 200; index++) bed.put(`m/${below(2) === 0 ? "still" : "gaps"}/${index}`, below(200_000));
    bed.shell("rm -r m/gaps");
    const still = filesIn(bed.path("m/still"));
    const writers = Array.from({ length: 6 }, (_, index) => new Writer(bed.path(`m/w${index}`), below));
    for (const index of writers.keys()) bed.put(`m/w${index}/file-0`, 0);
    for (let round = 0; round < rounds; round++) {
      const lost = pairs[(seed + round * 7) % pairs.length] as string[];
      await crash(bed, writers, lost.slice(0, Math.max(0, below(4) - 1)));
      const powerless = round % 2 === 0 ? [] : names.filter((name) => !lost.includes(name));
      for (const name of powerless) bed.shutDown(name);
      for (const name of powerless) bed.shell(`umount ${name}; mount -o loop images/${name} ${name}`);
      bed.shell(`umount ${lost.join(" ")}`);
      await bed.mount();
      for (const writer of writers) writer.verify();
      expect(filesIn(bed.path("m/still"))).toEqual(still);
      const files = filesIn(bed.mountpoint);
      for (const drive of lost) {
        bed.newDisk(drive);
        expect((await bed.run({ command: "rebuild", drive })).findings).toEqual([]);
      }
      await expectHealthy(bed, files);
    }
    console.log(`${bed.log.split("rolled back").length - 1} files were rolled back`);
  },
);
