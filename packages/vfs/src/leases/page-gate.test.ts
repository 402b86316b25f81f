/** Which requests go on while the kernel forgets some pages. */
import { inodeNumber } from "@cfs/core";
import { expect, test } from "vitest";
import { MustWait } from "../commands/must-wait.ts";
import { PageGate } from "./page-gate.ts";
import type { Pages } from "./page-gate.ts";

const byteAt = (offsetBytes: number): Pages => ({ kind: "pages", ino: inodeNumber(9, 4), offsetBytes, lengthBytes: 1 });

test.each([4096, 16_384, 65_536])("all requests that can lock a page of %i bytes go on, and no others", (pageBytes) => {
  const gate = new PageGate(pageBytes);
  gate.admit([byteAt(pageBytes + 100)]);
  const inside = [byteAt(pageBytes), byteAt(2 * pageBytes - 1)];
  for (const pages of inside) gate.pass(pages);
  for (const offsetBytes of [pageBytes - 1, 2 * pageBytes]) expect(() => gate.pass(byteAt(offsetBytes))).toThrow(MustWait);
  expect(gate.takeFilled()).toEqual(inside);
});
