/** What waits for what when a mount talks to two servers. */
import { inodeNumber, silentLogger } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import type { Connection, Frame } from "@cfs/rpc";
import { expect, test } from "vitest";
import { decodeClientMessage } from "../format/session-format.ts";
import { FixedLanes } from "./earlier/fixed-lanes.ts";
import { Lane } from "./lane.ts";

function twoLanes() {
  const sent: string[] = [];
  const parts = { clock: new ManualClock(), logger: silentLogger };
  const laneOf = (name: string): Lane => {
    const send = ({ head }: Frame): void => void sent.push(`${name} ${head.length === 1 ? head[0] : decodeClientMessage(head).type}`);
    return new Lane(parts, { send, flush: () => undefined, queuedBytes: 0 } as unknown as Connection);
  };
  const lanes = new FixedLanes(laneOf("a"), [laneOf("b")], { servers: [0, 1] });
  return {
    lanes,
    command: (seq: number, slot: number, isCrossing = false) =>
      lanes.command({
        seq,
        slot,
        isCrossing,
        frame: { head: Uint8Array.of(seq), payload: [] },
        kept: null,
        basis: null,
        fate: 0,
        release: null,
        spaceBytes: 0,
      }),
    /** Returns what has left since the last call. */
    durable: (slot: number, seq: number): string[] => {
      lanes.of(slot).durableSeq = seq;
      lanes.advance();
      lanes.hurry();
      return sent.splice(0);
    },
  };
}

test("a command over several shards waits for the other server, and so does what comes behind it", () => {
  const { lanes, command, durable } = twoLanes();
  command(1, 0);
  command(2, 1);
  command(3, 0, true);
  command(4, 0);
  command(5, 1);
  lanes.request(1, { kind: "inode", ino: inodeNumber(9, 1), withInline: false, lease: "read" });
  expect(durable(0, 1)).toEqual(["a 1", "b 2"]);
  expect(durable(1, 2)).toEqual(["a 3", "a 4"]);
  expect(durable(0, 3)).toEqual(["b 5", "b request"]);
});

test("a claim waits for the commands on all servers, and a ping for nothing", () => {
  const { lanes, command, durable } = twoLanes();
  command(1, 1);
  lanes.claim({ leases: [], openFiles: [] }, []);
  lanes.send(lanes.first, { type: "ping", sentMs: 1 }, "none");
  expect(durable(0, 0)).toEqual(["b 1", "a ping"]);
  expect(durable(1, 1)).toEqual(["a claim", "b claim"]);
});

test("an unlink through another server does not overtake an earlier close of the file", () => {
  const { lanes, command, durable } = twoLanes();
  command(1, 1);
  command(2, 0, true);
  lanes.closed(inodeNumber(9, 1));
  command(3, 0);
  command(4, 0, true);
  expect(durable(1, 1)).toEqual(["b 1", "a 2"]);
  expect(durable(0, 2)).toEqual(["b closed", "a 3"]);
  lanes.confirmClose(lanes.of(1));
  expect(durable(0, 2)).toEqual(["a 4"]);
});

test("a release that is ahead passes commands, but no earlier release of its inode or slot", () => {
  const { lanes, command, durable } = twoLanes();
  const release = (key: number, isAhead: boolean): void => lanes.release({ key, mode: "none", number: 1 }, [], { kept: [], isAhead });
  const [one, other] = [inodeNumber(8, 0), inodeNumber(9, 0)];
  command(1, 1);
  release(one, false);
  for (const key of [one, other, 0]) release(key, true);
  expect(durable(0, 0)).toEqual(["b 1", "a release"]);
  expect(durable(1, 1)).toEqual(["a release", "a release", "a release"]);
  for (let count = 0; count < 3; count++) lanes.first.releases.confirm();
  command(2, 1);
  release(one, true);
  expect(durable(0, 0)).toEqual(["a release", "b 2"]);
});

test.each(["claim", "close"])("a release that names an open file passes no %s", (what) => {
  const { lanes, command, durable } = twoLanes();
  const ino = inodeNumber(9, 0);
  command(1, 1, true);
  if (what === "claim") lanes.claim({ leases: [], openFiles: [] }, []);
  else lanes.closed(ino);
  lanes.release({ key: ino, mode: "none", number: 1 }, [ino], { kept: [], isAhead: true });
  expect(durable(0, 0)).toEqual(["b 1"]);
});

const ready = (): Promise<boolean> => Promise.resolve(true);

test("a flush is answered behind all commands, and only one that holds keeps later ones back", async () => {
  const { lanes, command, durable } = twoLanes();
  command(1, 1);
  await lanes.flush({ id: 1, holds: false }, ready);
  command(2, 0);
  expect(durable(0, 0)).toEqual(["b 1"]);
  expect(durable(1, 1)).toEqual(["a flushed", "a 2"]);
  await lanes.flush({ id: 2, holds: true }, ready);
  command(3, 1);
  command(4, 0);
  lanes.send(lanes.first, { type: "ping", sentMs: 1 }, "none");
  expect(durable(0, 2)).toEqual(["a flushed", "a ping"]);
  lanes.goOn();
  expect(durable(0, 2).sort()).toEqual(["a 4", "b 3"]);
});

test("a late answer to a flush that the server has given up holds nothing", async () => {
  const { lanes, command, durable } = twoLanes();
  const [slow, next] = [Promise.withResolvers<boolean>(), Promise.withResolvers<boolean>()];
  const late = lanes.flush({ id: 2, holds: true }, () => slow.promise);
  lanes.goOn();
  const present = lanes.flush({ id: 4, holds: true }, () => next.promise);
  slow.resolve(true);
  await late;
  command(1, 0);
  next.resolve(true);
  await present;
  command(2, 0);
  expect(durable(0, 1)).toEqual(["a flushed", "a 1", "a flushed"]);
});

test("a mount that has late changes to redo does not answer a flush", async () => {
  const { lanes, command, durable } = twoLanes();
  await lanes.flush({ id: 1, holds: true }, () => Promise.resolve(false));
  command(1, 0);
  expect(durable(0, 0)).toEqual(["a 1"]);
});
