/** What is seen of other processes, and what is not. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { idsOf, isCheckingRights, isDying, rightsInStack } from "./callers.ts";

test("a process is not dying because of a signal that it handles or that stops it; one outside or gone is not seen", async () => {
  const child = spawn("sleep", ["60"]);
  onTestFinished(() => void child.kill("SIGKILL"));
  const pid = child.pid ?? 0;
  child.kill("SIGSTOP");
  expect([isDying(process.pid), isDying(pid), isDying(0)]).toEqual([false, false, null]);
  await expect.poll(() => readFileSync(`/proc/${pid}/stat`, "latin1"), { timeout: 20_000 }).toContain(") T ");
  // Pending until it goes on: a stopped process takes no signal but SIGKILL.
  child.kill("SIGTERM");
  expect(isDying(pid)).toBe(true);
  child.kill("SIGKILL");
  await once(child, "exit");
  expect(isDying(pid)).toBe(null);
});

test("the ids of a thread are those that it uses for files", async () => {
  expect(idsOf(process.pid)).toEqual({ uid: process.geteuid?.(), gid: process.getegid?.() });
  expect(idsOf(0)).toBe(null);
  if (process.geteuid?.() !== 0) return;
  const child = spawn("setpriv", ["--reuid=1234", "--regid=5678", "--clear-groups", "sh", "-c", "echo; exec sleep 60"], {
    stdio: ["ignore", "pipe", "ignore"],
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  await once(child.stdout, "data");
  expect(idsOf(child.pid ?? 0)).toEqual({ uid: 1234, gid: 5678 });
});

test.skipIf(process.geteuid?.() !== 0)(
  "root without the right to trace does not count on stacks, although it can read its own",
  () => {
    const script = `console.log((await import(${JSON.stringify(new URL("callers.ts", import.meta.url).href)})).canReadStacks())`;
    const node = [process.execPath, "--conditions=cfs-source", "--no-warnings", "--input-type=module", "--eval", script];
    expect(execFileSync("setpriv", ["--bounding-set=-sys_ptrace", ...node], { encoding: "utf8" })).toBe("false\n");
  },
  60_000,
);

test("few stacks stay open, and none of a thread that was seen to have ended", async () => {
  const children = Array.from({ length: 40 }, () => spawn("sleep", ["60"], { stdio: "ignore" }));
  onTestFinished(() => children.forEach((child) => child.kill()));
  const before = readdirSync("/proc/self/fd").length;
  const openAfterLooks = (): number => {
    for (const { pid = 0 } of children) expect(isCheckingRights(pid)).toBe(false);
    return readdirSync("/proc/self/fd").length - before;
  };
  expect(openAfterLooks()).toBeLessThanOrEqual(32);
  for (const child of children) child.kill();
  await Promise.all(children.map((child) => once(child, "exit")));
  expect(openAfterLooks()).toBeLessThanOrEqual(0);
});

test("only a stack that shows a check of permissions counts as one", () => {
  const verdictOf = (...names: string[]): boolean | null => rightsInStack(names.map((name) => `[<0>] ${name}+0x1/0x2\n`).join(""));
  expect(verdictOf("fuse_do_getattr", "fuse_permission", "link_path_walk", "vfs_statx")).toBe(true);
  expect(verdictOf("fuse_update_get_attr", "vfs_getattr_nosec", "vfs_statx")).toBe(false);
  expect(verdictOf("fuse_update_get_attr", "fuse_readdir")).toBe(false);
  expect(verdictOf()).toBeNull();
  expect([0, process.pid, 2 ** 23].map(isCheckingRights)).toEqual([false, false, false]);
});
