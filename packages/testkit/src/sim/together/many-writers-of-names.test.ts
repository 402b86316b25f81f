/** What calls wait for while many mounts change different names of one directory. */
import { expect, test } from "vitest";

import { randomNames, sharedDirectory } from "./kinds-of-work.ts";
import type { SimKernel } from "./sim-kernel.ts";
import { WaitBed } from "./wait-bed.ts";
import type { Waits } from "./wait-bed.ts";

/** The averages include the first calls, in which the mounts meet and connect. */
function expectOneRoundTrip(step: string, { roundTrips, recalls, commits, timers }: Waits): void {
  expect.soft(roundTrips, `round trips of ${step}`).toBeLessThanOrEqual(1.05);
  for (const [name, count] of Object.entries({ recalls, commits, timers }))
    expect.soft(count, `${name} of ${step}`).toBeLessThanOrEqual(0.05);
}

test.each([4, 16])("%i mounts create, stat, read and unlink with one round trip", { timeout: 600_000 }, async (mountCount) => {
  const steps = await sharedDirectory(await WaitBed.open({ mountCount }), 400);
  for (const [step, waits] of Object.entries(steps)) expectOneRoundTrip(step, waits);
  // In each step a mount fetches the directory at most once for records, and once for content.
  const pageCount = Math.ceil((400 * mountCount) / 256) + 1;
  for (const { sent } of Object.values(steps)) expect(sent["directory"] ?? 0).toBeLessThanOrEqual((2 * pageCount) / 400);
});

test.each([4, 16])("%i new mounts with only 100 random names each need one round trip for a call", async (mountCount) => {
  const { create, stat, unlink } = await randomNames(await WaitBed.open({ mountCount }), 100);
  for (const [step, waits] of Object.entries({ create, stat, unlink })) {
    // All mounts begin together, so `recalls` has the hellos and lookups of the first one.
    expectOneRoundTrip(step, { ...waits, recalls: waits.releases });
  }
  expect.soft(create.roundTrips).toBeLessThanOrEqual(1);
  expect.soft(stat.recalls, "most new files are free to read").toBeLessThan(0.05);
  expect.soft(unlink.roundTrips, "a name brings its file along").toBeLessThan(1.045);
});

test.each([4, 16])("%i mounts that have met wait for nothing but their lookups", async (mountCount) => {
  const bed = await WaitBed.open({ mountCount });
  const first = bed.kernel(0);
  const step = (callCount: number, call: (kernel: SimKernel, path: string) => Promise<unknown>, count = 40): Promise<Waits> =>
    bed.measure((counted) =>
      Promise.all(
        bed.kernels.map(async (kernel, rank) => {
          for (let at = 0; at < count; at++) {
            await counted(kernel, () => call(kernel, `a/b/c/${rank}-${at}`), callCount);
            await kernel.caches.link.pass(500);
          }
        }),
      ),
    );
  for (const path of ["a", "a/b", "a/b/c"]) await bed.run(() => first.mkdir(path));
  await step(1, (kernel, path) => kernel.writeFile(`${path}.first`, Buffer.alloc(1)));
  await step(1, (kernel, path) => kernel.writeFile(`${path}.second`, Buffer.alloc(1)), 5);
  const publish = await step(2, async (kernel, path) => {
    await kernel.writeFile(`${path}.draft`, Buffer.alloc(1));
    await kernel.rename(`${path}.draft`, path);
  });
  expect(publish).toMatchObject({ roundTrips: 1, recalls: 0, commits: 0, timers: 0 });
  expectOneRoundTrip("mkdir", await step(1, (kernel, path) => kernel.mkdir(`${path}.d`)));
  expect((await bed.run(() => first.stat("a/b/c"))).nlink).toBe(2 + 40 * mountCount);
  expect(await bed.run(() => first.list("a/b/c"))).toHaveLength(125 * mountCount);
});

test("a rare mkdir in a common parent makes no mount wait for a backlog", async () => {
  const bed = await WaitBed.open({ mountCount: 3 });
  for (const path of ["a", "a/b", "a/b/c"]) await bed.run(() => bed.kernel(0).mkdir(path));
  /** Each mount fills a directory in 4 s, and one of them begins the next one each 1.3 s. */
  const fill = (round: number): Promise<Waits> =>
    bed.measure((counted) =>
      Promise.all(
        bed.kernels.map(async (kernel, rank) => {
          for (let at = 0; at < 90; at++) {
            const isBegun = round === 0 || at >= 30 * rank;
            const directory = `a/b/c/${rank}.${isBegun ? round : round - 1}`;
            if (at === (round === 0 ? 0 : 30 * rank)) await counted(kernel, () => kernel.mkdir(directory));
            await counted(kernel, () => kernel.writeFile(`${directory}/${round}.${at}`, Buffer.alloc(5_000)));
            await kernel.caches.link.pass(44_000);
          }
        }),
      ),
    );
  await fill(0);
  for (const round of [1, 2]) expect((await fill(round)).paths.filter(([path]) => path.includes("Raft"))).toEqual([]);
  const { paths } = await fill(3);
  expect(
    paths.filter(([path]) => path !== ""),
    "only a mkdir asks, for its name",
  ).toEqual([["own>dirent own<reply", 3]]);
  const first = bed.kernel(0);
  const checkPaths = (count: number): Promise<Waits> =>
    bed.measure(async (counted) => {
      for (let at = 0; at < count; at++) {
        await Promise.all(bed.kernels.map((kernel, rank) => counted(kernel, () => kernel.stat(`a/b/c/${rank}.3`))));
        await first.caches.link.pass(100_000);
      }
    });
  await checkPaths(150);
  expect((await checkPaths(10)).requests, "the kernels keep a quiet directory").toBe(0);
});
