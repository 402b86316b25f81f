/** Several mounts append to one file: where the bytes land, and what the calls wait for. */
import { expect, test } from "vitest";

import type { KernelFile } from "./kernel-file.ts";
import { WaitBed } from "./wait-bed.ts";

test("an append that loses its lease while it waits lands at the true end", async () => {
  const bed = await WaitBed.open({ mountCount: 3 });
  const [maker, first, second] = bed.kernels;
  for (let leadUs = 0; leadUs < 3_000; leadUs += 250) {
    const path = `${leadUs}/log`;
    const found = await bed.run(async () => {
      await maker.mkdir(`${leadUs}`);
      await maker.writeFile(path, Buffer.from("m"));
      await maker.syncAll();
      const files = [await first.open(path, "a"), await second.open(path, "a")];
      // It brings the lease without the content, so the append has to fetch that.
      await first.chmod(path, 0o666);
      const later = first.caches.link.pass(leadUs).then(() => files[0].write(0, Buffer.from("1")));
      await Promise.all([files[1].write(0, Buffer.from("2")), later]);
      for (const file of files) await file.close();
      return maker.readFile(path);
    });
    expect(["m12", "m21"], `with a lead of ${leadUs} µs`).toContain(found.toString());
  }
});

const line = Buffer.alloc(100, "x");

test("mounts that append together take turns, and afterwards each kernel knows the end before its append", async () => {
  const bed = await WaitBed.open({ mountCount: 3 });
  const files: KernelFile[] = [];
  let sizeBytes = 0;
  const append = async (rank: number): Promise<void> => {
    await files[rank]?.write(0, line);
    sizeBytes += line.length;
  };
  const oneByOne = async (): Promise<void> => {
    for (const rank of [2, 0, 1, 1, 1, 0, 2, 2, 1]) {
      expect(files[rank]?.inode.sizeBytes, `the offset of mount ${rank}`).toBe(sizeBytes);
      await append(rank);
    }
  };
  await bed.run(async () => {
    await bed.kernel(0).writeFile("log", Buffer.alloc(0));
    for (const kernel of bed.kernels) files.push(await kernel.open("log", "a"));
    await oneByOne();
  });
  const waits = await bed.measure((counted) =>
    Promise.all(
      bed.kernels.map(async (kernel, rank) => {
        while (sizeBytes < 3_000 * line.length) await counted(kernel, () => append(rank));
      }),
    ),
  );
  expect(waits.recalls).toBeLessThan(0.05);
  await bed.run(() => bed.kernel(0).caches.link.pass(200_000).then(oneByOne));
});

test("a reader on another mount does not make each append wait", async () => {
  const bed = await WaitBed.open({ mountCount: 2 });
  const log = await bed.run(async () => {
    await bed.kernel(0).mkdir("logs");
    await bed.kernel(0).writeFile("logs/log", line);
    const file = await bed.kernel(0).open("logs/log", "a");
    await bed.kernel(1).open("logs/log", "r");
    return file;
  });
  const waits = await bed.measure(async (counted) => {
    for (let count = 0; count < 300; count++) await counted(bed.kernel(0), () => log.write(0, line));
  });
  expect(waits.recalls).toBeLessThan(0.1);
});
