/** What a coordinator makes of requests, and of the jobs that the one before it has left. */
import type { RestoreResult } from "@cfs/api";
import { silentLogger, systemClock } from "@cfs/core";
import type { Name } from "@cfs/core";
import { EngineBed } from "@cfs/engine/testing";
import type { Caller } from "@cfs/trust";
import { expect, test } from "vitest";
import type { Policies } from "../policies/policies.ts";
import type { SiteHostParts } from "../sites/site-host.ts";
import { JobBook } from "./job-book.ts";
import type { StoredJob } from "./job-book.ts";
import { RestoreHost } from "./restore-host.ts";
import { planRestore, unfinishedMark } from "./restore-plan.ts";
import { copyNotes } from "./restore-preview.ts";

const callerWith = (...grants: string[]): Caller => ({ identity: { role: "client", id: "a".repeat(32), grants } }) as unknown as Caller;

test("only root restores a whole snapshot on a one-way copy, and is warned", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const { engine } = bed;
  const top = { root: await bed.makeDirectory("data"), path: "/data" };
  await engine.snapshots.create({ name: "s" as Name, isScheduled: false }, async () => top);
  const text = JSON.stringify({ ...top, role: "copy" });
  await bed.run({ type: "changeTrust", nowSec: 0, change: { kind: "setSite", id: "b".repeat(32), text } });
  for (const to of ["", "/data/old"]) {
    const request = { snapshot: "s", path: "", to, entryId: "", sinceMs: 0 };
    await expect(planRestore(engine, request, callerWith("admin"))).rejects.toThrow("one-way copy");
    expect(copyNotes(engine, await planRestore(engine, request, callerWith("admin", "root"))).join()).toContain("undoes the restore");
  }
});

test("a copy that was complete when its coordinator died is done", async () => {
  await using bed = await EngineBed.start({ driveCount: 1 });
  const whole = await bed.makeDirectory("whole");
  const marked = await bed.makeDirectory("marked");
  const change = { caller: { uid: 0, gid: 0, groups: null }, time: { sec: 1, nsec: 0 } };
  await bed.run({ type: "setXattr", ino: marked, name: unfinishedMark, value: Uint8Array.of(1), flags: 0, killSetGid: false, ...change });
  const result = { madeCount: 7, problemCount: 0, settings: [] } as unknown as RestoreResult;
  const left = [{ top: whole, flags: 0, result }, { top: marked, flags: 0, result }, { top: whole, flags: 1, result }, undefined];
  const book = new JobBook(bed.engine);
  await book.rewrite(() => left.map((filled, at) => ({ id: String(at), state: "running", session: "", filled }) as StoredJob));
  const parts = { clock: systemClock(), logger: silentLogger, record: () => undefined } as unknown as SiteHostParts;
  using _attached = new RestoreHost(parts, () => expect.unreachable()).attach(bed.engine, {} as Policies);
  await expect.poll(() => book.all.at(-1)?.state, { timeout: 30_000 }).toBe("incomplete");
  expect(book.all).toMatchObject([{ state: "done", result }, ...left.slice(1).map(() => ({ problemCode: "AGAIN", result: null }))]);
});
