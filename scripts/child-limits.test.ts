import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";

test("a child that does not end is killed", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const child = spawn("sleep", ["100"]);
  vi.runOnlyPendingTimers();
  expect(await once(child, "exit")).toEqual([null, "SIGKILL"]);
});

test("a child that is waited for keeps its own options, and cannot ignore its limit", () => {
  expect(spawnSync("cat", { input: "text", encoding: "utf8" }).stdout).toBe("text");
  expect(spawnSync("sleep", ["100"], { timeout: 1 }).signal).toBe("SIGKILL");
});
