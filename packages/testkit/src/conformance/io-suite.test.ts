/** The Io conformance suite on every implementation. RingIo on io_uring needs a kernel that allows it and is skipped aloud elsewhere. */
import { mkdtemp, rm } from "node:fs/promises";
import { fileURLToPath } from "node:url";

import { describe, expect, test } from "vitest";

import { AbandonableIo, FaultyIo, MemoryIo, RingIo, seededRandom } from "@cfs/storage";
import type { RingIoOptions } from "@cfs/storage";
import { FileDevices } from "@cfs/storage/testing/devices";

import { ioSuite } from "./io-suite.ts";
import type { IoFixture } from "./io-suite.ts";

/** Not the system's temporary directory, which may be a tmpfs: direct I/O should meet a real file system. */
const scratch = fileURLToPath(new URL("../../node_modules/", import.meta.url));

async function ring(options: RingIoOptions): Promise<IoFixture> {
  const directory = await mkdtemp(`${scratch}io-suite-`);
  const io = await RingIo.open({ poolBytes: 32 << 20, ...options });
  return { io, directory, dispose: () => rm(directory, { recursive: true }) };
}

async function memory(): Promise<IoFixture> {
  const io = new MemoryIo({ random: seededRandom(1) }, { poolBytes: 32 << 20 });
  await io.makeDirectory("/data");
  return { io, directory: "/data", dispose: async () => {} };
}

/** These need names or single bytes, which no container does. They pass the filter. */
const plainNames = new Set(["buffered", "short", "sub", "sub/a", "sub/b", "c", "d", "old", "new", "to", "no/file", "no/directory"]);

/** The files of the suite are containers on a device with small areas. */
async function onDevice({ io: below, directory: drive, dispose }: IoFixture): Promise<IoFixture> {
  const [devices, directory, names] = [new FileDevices(below), `${drive}/segments`, new Array<string>()];
  const io = devices.filter();
  await io.makeDirectory(directory);
  await io.devices.attach(drive, await devices.formatted(`${drive}/device`, 32, 512), false);
  const pathOf = (name: string): string => {
    if (!names.includes(name)) names.push(name);
    return `${directory}/${plainNames.has(name) ? name : `c${String(names.indexOf(name) + 1).padStart(8, "0")}.cfs`}`;
  };
  return { io, directory, pathOf, dispose };
}

const probe = await RingIo.open({ poolBytes: 4 << 20 });
await probe.shutDown();

if (probe.kind === "io_uring") {
  ioSuite("RingIo on io_uring", () => ring({ engine: "io_uring" }));
  ioSuite("RingIo on io_uring with four slots", () => ring({ engine: "io_uring", slots: 4 }));
} else {
  // Not run where the kernel refuses io_uring (a container's seccomp rules, kernel.io_uring_disabled): there is nothing to test there. The title says why, and threads are tested below.
  describe.skip(`RingIo on io_uring: ${probe.description}`, () => {});
}
ioSuite("RingIo on threads", () => ring({ engine: "threads", slots: 16 }));
ioSuite("MemoryIo", memory);
ioSuite("DeviceIo in memory", async () => onDevice(await memory()));
ioSuite("DeviceIo on a ring", async () => onDevice(await ring({})));
ioSuite("FaultyIo without rules", async () => {
  const fixture = await memory();
  return { ...fixture, io: new FaultyIo({ io: fixture.io }) };
});
ioSuite("AbandonableIo", async () => {
  const fixture = await memory();
  return { ...fixture, io: new AbandonableIo(fixture.io) };
});

test("the engine that was asked for is the one that runs", async () => {
  const io = await RingIo.open({ engine: "threads", poolBytes: 4 << 20 });
  expect(io.kind).toBe("threads");
  expect(io.description).toContain("asked for");
  await io.shutDown();
});
