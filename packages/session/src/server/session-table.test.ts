/** How long a server that has just started waits for a mount that never comes back. */
import { Patience } from "@cfs/core";
import type { ClientId } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test } from "vitest";
import { SessionTable } from "./session-table.ts";
import { Sharing } from "./sharing.ts";

test.each([
  { load: "no load", isBusyAt: () => false, waitedSec: 9 },
  { load: "a slow start", isBusyAt: (second: number) => second === 0, waitedSec: 20 },
  { load: "load that begins later", isBusyAt: (second: number) => second === 8, waitedSec: 24 },
  { load: "lasting load", isBusyAt: () => true, waitedSec: 27 },
])("with $load, others wait $waitedSec s for a dead mount", ({ isBusyAt, waitedSec }) => {
  const manual = new ManualClock();
  const clock = Object.assign(manual, { patience: new Patience(manual) });
  const table = new SessionTable({ clock, sharing: new Sharing() });
  let second = 0;
  for (; table.late.length === 0; clock.advance(1_000), second++) {
    if (isBusyAt(second)) clock.patience.noteSlowdown(100);
    if (second === 0) table.coordinate(["dead" as ClientId], true);
  }
  expect(second).toBe(waitedSec);
});
