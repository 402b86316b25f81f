/** Other mounts take the last free space. No program may close a file and lose its bytes. */
import { expect, test } from "vitest";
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
