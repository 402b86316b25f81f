/** Other mounts take the last free space. No program may close a file and lose its bytes. */
import { describe, expect, test } from "vitest";
import { WaitBed } from "../together/wait-bed.ts";

test.each([
  ["during the write", 20 << 20, 0],
  ["while the mount is quiet", 100 << 20, 3_000],
])("the write or the close fails if the space goes %s", async (_, firstBytes, quietMs) => {
  let availableBytes = firstBytes;
  const bed = await WaitBed.open({
    mountCount: 1,
    driveBytes: 2 ** 40,
    bug: {
      engine: ({ capacity }) => void Object.defineProperty(capacity, "availableBytes", { configurable: true, get: () => availableBytes }),
    },
  });
  const { sim } = bed.cluster;
  await bed.run(() => bed.kernel(0).writeFile("file", Buffer.alloc(0)));
  const file = await bed.run(() => bed.kernel(0).open("file", "r+"));
  await bed.run(() => file.write(0, Buffer.alloc(20_000)).then(() => file.sync()));
  availableBytes = 0;
  if (quietMs > 0) await sim.run(sim.nowUs + 1_000 * quietMs, () => false);
  await expect(bed.run(() => file.write(20_000, Buffer.alloc(20_000)).then(() => file.close()))).rejects.toThrow(/NO_SPACE|ENOSPC|28/);
});

async function withPlenty(): Promise<{ bed: WaitBed; space: { availableBytes: number; lendableBytes: number } }> {
  const space = { availableBytes: 2 ** 35, lendableBytes: 2 ** 36 };
  const bed = await WaitBed.open({
    mountCount: 2,
    driveBytes: 2 ** 40,
    bug: {
      engine: ({ capacity }) => {
        for (const name of ["availableBytes", "lendableBytes"] as const)
          Object.defineProperty(capacity, name, { configurable: true, get: () => space[name] });
      },
    },
  });
  await bed.run(() => bed.kernel(0).writeFile("file", Buffer.alloc(20_000)));
  await bed.run(() => bed.kernel(0).syncAll());
  return { bed, space };
}

describe.each([20_000, 3 << 20])("a file of %i bytes that was closed before the mount heard of full drives", (sizeBytes) => {
  const bytes = Buffer.alloc(sizeBytes, "closed");
  /** The close returns before any server has seen the bytes. */
  const close = async (bed: WaitBed): Promise<void> => {
    const { vfs } = bed.kernel(0).mounted;
    const file = await bed.kernel(0).open("file", "r+");
    for (let at = 0; at < sizeBytes; at += 128 << 10) await file.write(at, bytes.subarray(at, at + (128 << 10)));
    await file.close();
    expect(vfs.holdings.undurableBytes).toBeGreaterThan(0);
  };

  test("is stored in the reserve, and the next write fails", async () => {
    const { bed, space } = await withPlenty();
    space.availableBytes = 0;
    await bed.run(() => close(bed));
    expect(bytes.equals(await bed.run(() => bed.kernel(1).readFile("file")))).toBe(true);
    await bed.run(() => bed.kernel(0).syncAll());
    await expect(bed.run(() => bed.kernel(0).writeFile("next", Buffer.alloc(20_000)))).rejects.toThrow(/NO_SPACE|ENOSPC|28/);
  });

  test("waits for space if the reserve is used too", async () => {
    const { bed, space } = await withPlenty();
    const { sim } = bed.cluster;
    Object.assign(space, { availableBytes: 0, lendableBytes: 0 });
    await bed.run(() => close(bed));
    await sim.run(sim.nowUs + 30e6, () => false);
    expect(bed.kernel(0).mounted.vfs.holdings.undurableBytes).toBeGreaterThan(sizeBytes);
    space.lendableBytes = 1 << 30;
    await bed.run(() => bed.kernel(0).syncAll());
    expect(bytes.equals(await bed.run(() => bed.kernel(1).readFile("file")))).toBe(true);
  });
});
