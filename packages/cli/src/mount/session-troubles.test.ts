import { expect, test } from "vitest";
import { memoryUi } from "../testing.ts";
import { printTroubles } from "./session-troubles.ts";

test("the last conflicts are named with the place of their data, and names stay text", () => {
  const memory = memoryUi({});
  const plain = { path: "/old", reason: "it was removed", keptAt: null, atSec: 0 };
  const kept = { path: "/a\nb", reason: "it was changed", keptAt: "/lost+found/\u001b[2J", atSec: 60 };
  printTroubles({ conflicts: [plain, plain, plain, plain, plain, kept], conflictCount: 120 }, memory.ui);
  expect(memory.outText().split("\n").slice(3)).toEqual([
    "  ! conflict at 1970-01-01T00:00:00Z in a late change of /old: it was removed; make the change again if it is still needed",
    "  ! conflict at 1970-01-01T00:01:00Z in a late change of /a\\nb: it was changed; its data is in /lost+found/\\x1b[2J",
    "  ! 115 earlier conflicts are in cfs admin audit; --json lists the last 100",
    "",
  ]);
});

test("a mount of an older release has nothing to show", () => {
  const memory = memoryUi({});
  printTroubles({}, memory.ui);
  expect(memory.outText()).toBe("");
});
