import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import type { Snapshot } from "./api.ts";
import { SnapshotCalls } from "./snapshot-calls.ts";

const old = { name: "s", path: "/a", timeMs: 1 };
const lost = (): Promise<never> => Promise.reject(new CfsError("UNREACHABLE", "no answer"));

/** The server loses the first change, or the reply to it. */
function callsOn(snapshots: Snapshot[], loss: string, meanwhile: () => unknown = () => null): SnapshotCalls {
  let count = 0;
  const change = (apply: () => Snapshot | undefined, code: "EXISTS" | "NOT_FOUND"): Promise<{ snapshot: Snapshot }> => {
    if (++count === 1 && loss === "request") return lost();
    const snapshot = apply();
    return count === 1 ? lost() : snapshot ? Promise.resolve({ snapshot }) : Promise.reject(new CfsError(code, "refused"));
  };
  return new SnapshotCalls({
    isAway: () => true,
    pause: () => Promise.resolve(meanwhile()),
    withAdmin: (work) =>
      work({
        snapshotList: () => Promise.resolve({ snapshots }),
        snapshotCreate: (request) =>
          change(() => (snapshots.length > 0 ? undefined : (snapshots[0] = { ...request, timeMs: 2 })), "EXISTS"),
        snapshotDelete: () => change(() => snapshots.pop(), "NOT_FOUND"),
      }),
  });
}

test.each(["request", "reply"])("a lost %s changes no result", async (loss) => {
  const snapshots: Snapshot[] = [];
  expect(await callsOn(snapshots, loss).create("/é", "s")).toEqual({ name: "s", path: "/é", timeMs: 2 });
  await expect(callsOn(snapshots, loss).create("/é", "s")).rejects.toMatchObject({ code: "EXISTS" });
  await callsOn(snapshots, loss).delete("s");
  await expect(callsOn(snapshots, loss).delete("s")).rejects.toMatchObject({ code: "NOT_FOUND" });
});

test("a snapshot that takes the name meanwhile stays another's", async () => {
  const snapshots: Snapshot[] = [];
  await expect(callsOn(snapshots, "request", () => snapshots.push(old)).create("/b", "s")).rejects.toMatchObject({ code: "EXISTS" });
  await callsOn(snapshots, "reply", () => snapshots.push({ ...old, timeMs: 3 })).delete("s");
  expect(snapshots).toMatchObject([{ timeMs: 3 }]);
});

test("it waits for as long as the session does, and not for ever beside one that works", async () => {
  let count = 0;
  const calls = new SnapshotCalls({ withAdmin: lost, isAway: () => ++count <= 100, pause: () => Promise.resolve() });
  await expect(calls.list()).rejects.toMatchObject({ code: "UNREACHABLE" });
  expect(count).toBe(120);
});
