import { tooManyRestores } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { beforeEach, expect, test, vi } from "vitest";
import type { Ui } from "../output/output.ts";
import { defaultServer } from "./admin-client.ts";
import type { AdminClient, withAdmin } from "./admin-client.ts";
import { runRestoreJob } from "./restore-job.ts";

type Call = (request: object) => Promise<unknown>;

const admin = { restoreStart: vi.fn<Call>(), restoreList: vi.fn<Call>(), restoreStop: vi.fn<Call>(), nodeList: vi.fn<Call>() };
const connect: typeof withAdmin = (_server, _ui, work) => work(admin as unknown as AdminClient);

const request = { snapshot: "s", path: "/data", to: "", entryId: "", sinceMs: 0 };
const done = { id: "1", request, target: "/data", state: "done", notes: [], undoSnapshot: "", result: {} };
const lost = { ...done, state: "incomplete", problemCode: "AGAIN", result: null };
const run = (snapshot = "s", { signal } = new AbortController()): Promise<unknown> =>
  runRestoreJob(defaultServer, { ...request, snapshot }, { signal, note: () => undefined } as unknown as Ui, connect);

beforeEach(() => {
  admin.restoreStart.mockReset().mockResolvedValue({ job: done });
  admin.restoreList.mockReset().mockResolvedValue({ jobs: [done] });
});

test("a command waits for its turn, but not for a restore of the same directory", async () => {
  admin.restoreStart.mockRejectedValueOnce(new CfsError("BUSY", tooManyRestores));
  expect(await run()).toEqual(done);
  admin.restoreStart.mockRejectedValueOnce(new CfsError("BUSY", "another restore works on /data"));
  await expect(run()).rejects.toThrow("another restore");
});

test("it waits for the next coordinator, and names the undo snapshot of the first run", async () => {
  const first = { ...lost, id: "0", state: "repeated", undoSnapshot: "whole" };
  admin.restoreList
    .mockRejectedValueOnce(new CfsError("UNREACHABLE", "no answer"))
    .mockResolvedValueOnce({ jobs: [lost] })
    .mockResolvedValueOnce({ jobs: [{ ...done, undoSnapshot: "half" }, first] });
  expect(await run()).toMatchObject({ state: "done", undoSnapshot: "whole" });
});

test.each([
  ["s", "AGAIN", "AGAIN", 4],
  ["", "AGAIN", "AGAIN", 1],
  ["s", "QUOTA", "QUOTA", 1],
  ["s", "", "IO", 1],
])("a job of the snapshot '%s' that ends with %s gives %s after %i runs", async (snapshot, problemCode, code, runCount) => {
  admin.restoreList.mockResolvedValue({ jobs: [{ ...lost, problemCode }] });
  await expect(run(snapshot)).rejects.toMatchObject({ code });
  expect(admin.restoreStart).toHaveBeenCalledTimes(runCount);
});

test("Ctrl-C during the start asks for a stop, and stays an interruption if that fails", async () => {
  const keyboard = new AbortController();
  admin.restoreStop.mockRejectedValue(new CfsError("UNREACHABLE", "no answer"));
  const running = run("s", keyboard);
  keyboard.abort();
  await expect(running).rejects.toMatchObject({ name: "AbortError" });
  expect(admin.restoreStop).toHaveBeenCalledWith({ id: "1" });
});

test.each([
  ["0.3.0", "with the cfs of their release"],
  ["0.4.0", "another name"],
])("root learns what to do when a server of %s refuses its target", async (version, advice) => {
  admin.nodeList.mockResolvedValue({ nodes: [{ number: 1, version }] });
  admin.restoreStart.mockRejectedValue(new CfsError("EXISTS", "/empty exists", { details: { next: "another name" } }));
  const running = runRestoreJob(
    defaultServer,
    { ...request, path: "", to: "/empty" },
    { signal: new AbortController().signal } as Ui,
    connect,
  );
  await expect(running).rejects.toMatchObject({ code: "EXISTS", details: { next: expect.stringContaining(advice) as string } });
});
