import { errnoByCode } from "@cfs/core";
import { expect, test } from "vitest";
import { applyEntry } from "./apply-entry.ts";
import { failuresMax } from "./state/records.ts";
import { clientId, World } from "./testing/world.ts";

test("a failed command that comes again never succeeds, also when its failure is forgotten", () => {
  const { server } = new World();
  const command = { type: "refuse", errno: errnoByCode.NO_SPACE } as const;
  const send = (seq: number): number => applyEntry(server, { clientId, seq, seqCount: 1, command }, { index: seq, term: 1 }).errno;
  for (let seq = 1; seq <= failuresMax + 1; seq++) expect(send(seq)).toBe(errnoByCode.NO_SPACE);
  expect([send(1), send(2)]).toEqual([errnoByCode.IO, errnoByCode.NO_SPACE]);
});
