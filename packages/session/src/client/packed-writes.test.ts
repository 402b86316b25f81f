/** The order in which frames leave while the mount stores segments. */
import { setImmediate as turn } from "node:timers/promises";
import { inodeNumber, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Write } from "@cfs/namespace";
import type { Connection, Frame } from "@cfs/rpc";
import { expect, test, vi } from "vitest";
import { decodeClientMessage } from "../format/session-format.ts";
import { FixedLanes } from "./earlier/fixed-lanes.ts";
import { Lane } from "./lane.ts";
import type { SegmentSender, SentSegment } from "./packed-group.ts";

const flags = { setTimes: true, killSetId: false, spill: false, caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
const frameOf = (seq: number): Frame => ({ head: Uint8Array.of(seq), payload: [] });

function bed() {
  const [sent, clock] = [[] as string[], new ManualClock()];
  const send = ({ head }: Frame): void => {
    const message = head.length === 1 ? null : decodeClientMessage(head);
    sent.push(message?.type === "packed" ? `${message.token}:${message.members.map(({ seq }) => seq).join()}` : `${head[0]}`);
  };
  const lane = new Lane({ clock, logger: silentLogger }, { send, flush: () => undefined, queuedBytes: 0 } as unknown as Connection);
  const batches: ((tokens: SentSegment[]) => void)[] = [];
  const joinedAfter: (number | undefined)[] = [];
  const sender: SegmentSender = {
    groupBytesMin: 512 << 10,
    takes: () => true,
    send: (segments) => {
      joinedAfter.push(...segments.map(({ joined }) => joined?.afterSeq));
      return new Promise((resolve) => void batches.push(resolve));
    },
  };
  return {
    lane,
    joinedAfter,
    clock,
    write: (seq: number, shard = 0, lengthBytes = 1 << 20): void => {
      const command: Write = {
        type: "write",
        ino: inodeNumber(1, shard),
        offsetBytes: 0,
        lengthBytes,
        source: { kind: "payload" },
        ...flags,
      };
      lane.writes.add(seq, frameOf(seq), { sender, command, shard, mayBegin: true }, seq - 1);
    },
    /** Returns what has left since the last call. */
    end: async (batch: number, ...tokens: SentSegment[]): Promise<string[]> => {
      batches[batch]?.(tokens);
      await turn();
      return sent.splice(0);
    },
  };
}

test("frames keep their order, whichever segment is stored first or fails", async () => {
  const { lane, write, end } = bed();
  for (const seq of [1, 2, 3, 4, 5]) write(seq);
  write(6, 1);
  lane.writes.pass(frameOf(7), false);
  write(8, 1, 100_000);
  lane.writes.hurry();
  expect(await end(1, null, "c", "d")).toEqual([]);
  expect(await end(0, "a")).toEqual(["a:1,2", "3", "4", "c:5", "d:6", "7", "8"]);
});

test("the last writes leave although nobody waits, and none leaves after the end", async () => {
  const { lane, clock, write, end } = bed();
  for (const seq of [1, 2, 3]) write(seq);
  clock.advance(100);
  expect(await end(0, "a")).toEqual(["a:1,2"]);
  clock.advance(100);
  expect(await end(1, "b")).toEqual(["b:3"]);
  for (const seq of [4, 5]) write(seq);
  lane.end();
  expect(await end(2, "c")).toEqual([]);
});

test("no order of a batch leaves before the others", () => {
  const { lane } = bed();
  const [lanes, flush] = [new FixedLanes(lane, [], { servers: [0] }), vi.spyOn(lane.connection, "flush")];
  for (let id = 1; id <= 8; id++) lanes.request(id, { kind: "store", ino: inodeNumber(1, 0), token: "a" });
  expect(flush).not.toHaveBeenCalled();
});

test("writes join their store unless another frame waits before them, and then do not leave again", async () => {
  const { lane, write, end, joinedAfter } = bed();
  for (const seq of [1, 2, 3, 4]) write(seq);
  lane.writes.pass(frameOf(99), false);
  write(5);
  lane.writes.hurry();
  expect(joinedAfter).toEqual([0, 2, undefined]);
  expect(await end(0, true)).toEqual([]);
  expect(await end(1, true, "c")).toEqual(["99", "c:5"]);
});
