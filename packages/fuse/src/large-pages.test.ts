/** The session against a kernel in memory that has the larger pages of arm64. */
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { afterEach, describe, expect, test } from "vitest";
import { opcode } from "./protocol.ts";
import { FuseSession } from "./session.ts";
import { initBody, MemoryKernel } from "./testing/kernel.ts";
import { begin, endAll, endLater } from "./testing/started.ts";
import { TreeVfs } from "./testing/tree-vfs.ts";

afterEach(endAll);

function started(pageBytes: number): MemoryKernel {
  const [kernel, vfs] = [new MemoryKernel(), new TreeVfs()];
  const session = new FuseSession({ vfs, device: kernel, clock: new ManualClock(), logger: silentLogger }, { pageBytes });
  endLater(session);
  session.start();
  kernel.send({ opcode: opcode.init, unique: 2, nodeid: 0, body: initBody });
  return kernel;
}

describe.each([4096, 16_384, 65_536])("with pages of %i bytes", (pageBytes) => {
  test("the pages of a request hold no more than a slot", () => {
    const { body: reply } = started(pageBytes).reply(2);
    expect([reply.readUInt32LE(20), reply.readUInt16LE(28) * pageBytes]).toEqual([65_536, 65_536]);
  });
});

test("the largest write must consist of whole pages", () => {
  expect(() => begin({ pageBytes: 65_536, maxWriteBytes: 16_384 })).toThrow("whole pages");
});
