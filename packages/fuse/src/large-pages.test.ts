/** The session against a kernel in memory that has the larger pages of arm64. */
import { silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { afterEach, describe, expect, test } from "vitest";
import { opcode, openFlag } from "./protocol.ts";
import { FuseSession } from "./session.ts";
import { body, decodeEntry, initBody, MemoryKernel } from "./testing/kernel.ts";
import { begin, endAll, endLater, turn, writeBody } from "./testing/started.ts";
import { TreeVfs } from "./testing/tree-vfs.ts";

afterEach(endAll);

/** The clock stands still, so a reply that waits for the kernel never comes by itself. */
function started(pageBytes: number): MemoryKernel {
  const [kernel, vfs] = [new MemoryKernel(), new TreeVfs()];
  vfs.isShared = () => true;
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

  test("an append to a shared file waits for whole pages, and not for the one that its writer has locked", async () => {
    const kernel = started(pageBytes);
    kernel.reply(2);
    kernel.send({ opcode: opcode.create, unique: 4, nodeid: 1, body: body([4, 2], [4, 0o100644], [4, 0], [4, 0], "log") });
    const { body: created } = kernel.reply(4);
    const append = async (unique: number, offsetBytes: number, lengthBytes: number): Promise<void> => {
      const request = writeBody(created.readBigUInt64LE(128), offsetBytes, Buffer.alloc(lengthBytes));
      request.writeUInt32LE(openFlag.append, 32);
      kernel.send({ opcode: opcode.write, unique, nodeid: decodeEntry(created).nodeid, body: request });
      await turn();
    };
    kernel.holdNotify = new Promise(() => undefined);
    await append(6, 0, pageBytes - 1);
    expect(kernel.reply(6).error).toBe(0);
    await append(8, pageBytes, pageBytes);
    expect(kernel.replies).toEqual([]);
  });
});

test("the largest write must consist of whole pages", () => {
  expect(() => begin({ pageBytes: 65_536, maxWriteBytes: 16_384 })).toThrow("whole pages");
});
