import type { ClientId, InodeNumber } from "@cfs/core";
import type { Inode } from "@cfs/namespace";
import { expect, test } from "vitest";
import { LeaseTable } from "../leases/lease-table.ts";
import { RangeTable } from "./range-table.ts";

const ino = 70_000 as InodeNumber;

test.each(["range", "collect"] as const)("a %s over two range leases gets its turn, although their mounts ask again", async (kind) => {
  const table = new RangeTable(new LeaseTable());
  const answers: string[] = [];
  const ask = (session: string, number: number, offsetBytes: number, lengthBytes: number): void =>
    table.ask({
      session: session as ClientId,
      request: { kind: session === "c" ? kind : "range", ino, number, offsetBytes, lengthBytes, recordBytes: 0, strideBytes: 0, count: 0 },
      look: () => ({ kind: "file" }) as Inode,
      answer: (answer) => void answers.push(`${session} ${answer.kind}`),
    });
  const end = (session: string): void => table.releaseRange(session as ClientId, { kind: "releaseRange", ino, number: 1, writeCount: 100 });
  ask("b", 1, 10, 10);
  ask("a", 1, 0, 10);
  ask("b", 1, 10, 10);
  await Promise.resolve();
  ask("c", 1, 0, 20);
  end("a");
  expect(answers).toEqual(["b refused", "a granted", "b granted"]);
  ask("a", 2, 0, 10);
  end("b");
  expect(answers).toContain("c granted");
});
