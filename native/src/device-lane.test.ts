/** Needs root. Lanes on a loop device: they fall back, say why, and move bytes. */
import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { closeSync, constants, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { openDeviceLane } from "./device-lane.ts";
import { openRing, ringFlagDirect, ringOperation } from "./ring.ts";

const hasLoops = process.getuid?.() === 0 && spawnSync("losetup", ["--find"]).status === 0;
if (!hasLoops) console.warn("lanes are not tested on a device: that needs root and loop devices");

const flags = constants.O_RDWR | constants.O_DIRECT | constants.O_EXCL;
const [offset, length] = [8192, 1 << 20];

function makeLoop(): { device: string; image: string } {
  const folder = mkdtempSync(join(tmpdir(), "cfs-lane-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const image = join(folder, "image");
  writeFileSync(image, new Uint8Array(2 * length));
  const device = execFileSync("losetup", ["--find", "--show", image], { encoding: "utf8" }).trim();
  onTestFinished(() => void execFileSync("losetup", ["--detach", device]));
  return { device, image };
}

test.skipIf(!hasLoops).for([
  { engine: "io_uring", stream: 0, passthroughProblem: "the device is not NVMe", streamsProblem: /has no write streams/ },
  { engine: "threads", stream: 1, passthroughProblem: "io_uring is not in use", streamsProblem: /io_uring is not in use/ },
] as const)("a lane falls back to direct I/O with $engine", async ({ engine, stream, passthroughProblem, streamsProblem }) => {
  const { device, image } = makeLoop();
  let report = (): void => {};
  const ring = openRing({ engine, slots: 1, poolBytes: 2 * length, submissionWords: 64, threadCount: 1 }, () => report());
  onTestFinished(() => ring.close());
  const fd = openSync(device, flags);
  const opening = openDeviceLane(fd, stream, engine === "io_uring");
  closeSync(fd);
  const lane = await opening;
  const request = (operation: number, ...view: number[]): Promise<number | undefined> =>
    new Promise((resolve) => {
      const words = [0, operation, lane.fd, offset, length, ringFlagDirect, view.length / 2, ...view];
      report = () => resolve(ring.completions[1]);
      ring.submissions.set(words);
      ring.submit(words.length, null);
    });
  try {
    const [bytes, pool] = [randomBytes(length), Buffer.from(ring.memory)];
    pool.set(bytes);
    expect(await request(ringOperation.write, 0, length)).toBe(length);
    expect(await request(ringOperation.syncData)).toBe(0);
    expect(await request(ringOperation.read, length, length)).toBe(length);
    expect(bytes.equals(pool.subarray(length, 2 * length))).toBe(true);
    expect(bytes.equals(readFileSync(image).subarray(offset, offset + length))).toBe(true);
    expect(await request(ringOperation.punch)).toBe(0);
    expect(() => openSync(device, flags)).toThrow(/EBUSY/);
  } finally {
    lane.forget();
    closeSync(lane.fd);
  }
  expect(lane.passthroughProblem).toBe(passthroughProblem);
  expect(lane.streamsProblem).toMatch(streamsProblem);
  closeSync(openSync(device, flags));
});

test("a second forget leaves the next lane with that number alone", async () => {
  const fd = openSync(import.meta.filename, "r");
  onTestFinished(() => closeSync(fd));
  const first = await openDeviceLane(fd, 0, false);
  first.forget();
  closeSync(first.fd);
  const second = await openDeviceLane(fd, 0, true);
  first.forget();
  expect([first.passthroughProblem, second.passthroughProblem]).toEqual(["io_uring is not in use", "it is not a block device"]);
  second.forget();
  closeSync(second.fd);
});

test("a descriptor that is not open is refused", async () => {
  await expect(openDeviceLane(1_000_000, 0, true)).rejects.toThrow(/cannot be duplicated \(EBADF\)/);
});
