/** A read waits only for the earlier commands of its session that can change its bytes. */
import type { InodeNumber } from "@cfs/core";
import type { ClientCommand } from "@cfs/namespace";
import { expect, test, vi } from "vitest";
import { EngineBed } from "./testing/engine-bed.ts";

const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } } as const;
const plain = { source: { kind: "payload" }, setTimes: true, killSetId: false, spill: false, ...change } as const;

function write(ino: InodeNumber, offsetBytes: number, lengthBytes: number): ClientCommand {
  return { type: "write", ino, offsetBytes, lengthBytes, ...plain };
}

test("a read passes writes of other bytes while the log stands still", async () => {
  await using bed = await EngineBed.start({ driveCount: 1, shardCount: 1 });
  const [ino, client] = [await bed.create(), await bed.connect()];
  const read = async (offsetBytes: number, lengthBytes: number): Promise<string> => {
    const result = await client.read(ino, offsetBytes, lengthBytes);
    const text = Buffer.concat(result.parts).toString();
    result.release();
    return text;
  };
  client.submit(1, write(ino, 0, 8), [Buffer.from("abcdefgh")], null);
  expect(await read(0, 8)).toBe("abcdefgh");
  const room = Promise.withResolvers<void>();
  using _release = { [Symbol.dispose]: room.resolve };
  vi.spyOn(bed.engine.shards.first, "whenRoom").mockReturnValue(room.promise);

  client.submit(2, write(ino, 2, 2), [Buffer.from("CD")], null);
  client.submit(3, write(ino, 10, 1), [Buffer.from("K")], null);
  const waiting = [read(1, 2), read(3, 2), read(7, 2)];
  const passing = [read(0, 2), read(4, 4)];
  client.submit(
    4,
    {
      type: "copyRange",
      source: ino,
      sourceOffsetBytes: 0,
      target: ino,
      targetOffsetBytes: 5,
      lengthBytes: 1,
      ...change,
    },
    [],
    null,
  );
  waiting.push(read(5, 1));
  // The answer to this request shows that the server has all reads.
  await client.takeGrant(0);
  expect(await Promise.all(passing)).toEqual(["ab", "efgh"]);
  room.resolve();
  expect(await Promise.all(waiting)).toEqual(["bC", "De", "h\0", "a"]);
});
