/** The life of the indexer's process. */
import { existsSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { getPriority, tmpdir } from "node:os";
import { join } from "node:path";
import { CfsError, silentLogger, systemClock } from "@cfs/core";
import type { CallContext } from "@cfs/rpc";
import { expect, onTestFinished, test, vi } from "vitest";
import { Catalog } from "./catalog.ts";
import { indexCalls, withCheckedCallers } from "./index-calls.ts";
import { queryOf } from "./testing/index-bed.ts";
import { madeUpSource } from "./testing/made-up-source.ts";

const context: CallContext = { signal: new AbortController().signal, peer: "test", isForwarded: false, identity: null };
const everything = { path: "", limit: 0, fresh: false };
/** On busy cores the indexer gets a tenth of the time of other processes. */
const untilStarted = { timeout: 100_000 };

function newDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "cfs-catalog-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  return directory;
}

function catalogIn(directory: string | null, clock = systemClock()): Catalog {
  const index = directory === null ? null : { directory, memoryBytes: 512 << 20 };
  return new Catalog({ clock, logger: silentLogger }, { clusterId: "cluster", node: 1, nodeId: "first" }, index);
}

const fileCount = async (catalog: Catalog): Promise<number> => (await indexCalls(catalog).indexUsers(everything, context)).total.files;

test(
  "it starts at the first question, outlasts an epoch, and comes back after each end",
  { timeout: 4 * untilStarted.timeout },
  async () => {
    const [directory, source] = [newDirectory(), madeUpSource(["a", "b"])];
    const builds = vi.spyOn(source, "begin");
    vi.spyOn(source, "factPage").mockRejectedValueOnce(new CfsError("AGAIN", "the epoch is over"));
    vi.stubEnv("AWS_SECRET_ACCESS_KEY", "of-the-test");
    onTestFinished(() => void vi.unstubAllEnvs());
    await using first = catalogIn(directory);
    first.attach(source);
    expect([first.state.state, existsSync(first.directory)]).toEqual(["stopped", false]);
    await expect.poll(() => fileCount(first), untilStarted).toBe(2);
    const { pid } = first.state;
    expect(getPriority(pid)).toBeGreaterThan(Math.min(getPriority(), 18));
    expect(readFileSync(`/proc/${pid}/environ`, "utf8")).not.toContain("of-the-test");
    expect(statSync(first.directory).mode & 0o777).toBe(0o700);

    // DuckDB does not count the memory of this function.
    const greedy = queryOf("SELECT sum(len(repeat('x', 2000000000 + range))) FROM range(4)");
    await expect(Array.fromAsync(indexCalls(first).indexQuery(greedy, context))).rejects.toThrow(/^NO_MEMORY: the indexer needed more/);
    await expect.poll(() => fileCount(first), untilStarted).toBe(2);
    const second = first.state.pid;
    expect([first.state.failures, builds.mock.calls.length]).toEqual([1, 1]);
    await first[Symbol.asyncDispose]();
    expect(existsSync(`/proc/${second}`)).toBe(false);

    writeFileSync(join(first.directory, "index.duckdb"), "damage".repeat(10_000));
    await using next = catalogIn(directory);
    next.attach(source);
    await expect.poll(() => next.state.state, untilStarted).toBe("ready");
    expect([await fileCount(next), builds.mock.calls.length]).toEqual([2, 2]);
    await next.reset(false);
    expect([next.state.state, next.state.pid, existsSync(next.directory)]).toEqual(["stopped", 0, false]);
  },
);

test("an indexer that hangs is replaced", async () => {
  const real = systemClock();
  let skippedMs = 0;
  await using catalog = catalogIn(newDirectory(), { ...real, monotonicMs: () => real.monotonicMs() + skippedMs });
  catalog.attach(madeUpSource(["a"]));
  await expect.poll(() => fileCount(catalog), untilStarted).toBe(1);
  process.kill(catalog.state.pid, "SIGSTOP");
  await expect.poll(() => ((skippedMs += 121_000), catalog.state.failures)).toBe(1);
  await expect.poll(() => fileCount(catalog), untilStarted).toBe(1);
});

test("a server of 0.3.0 can use this indexer, and one that it refuses keeps its index", { timeout: 2 * untilStarted.timeout }, async () => {
  let version = 1;
  const { stringify } = JSON;
  // The settings are the argument of the process.
  using settings = vi.spyOn(JSON, "stringify");
  settings.mockImplementation((...all) => stringify(...all)?.replace(/(?<="protocolVersion":)\d+/, `${version}`));
  const [real, source] = [systemClock(), madeUpSource(["a"])];
  const moves = vi.spyOn(source, "moves");
  await using catalog = catalogIn(newDirectory(), { ...real, after: (delayMs, callback) => real.after(Math.min(delayMs, 100), callback) });
  catalog.attach(source);
  await catalog.reset(true);
  await expect.poll(() => catalog.state.state === "ready" || catalog.state.failures > 0, untilStarted).toBe(true);
  expect([catalog.state.failures, moves.mock.calls.length]).toEqual([0, 0]);
  expect(await fileCount(catalog)).toBe(1);
  version = 0;
  process.kill(catalog.state.pid, "SIGKILL");
  await expect.poll(() => catalog.state.failures >= 4 && catalog.state.pid > 0, untilStarted).toBe(true);
  expect(existsSync(join(catalog.directory, "index.duckdb"))).toBe(true);
});

test("it says why it does not run", async () => {
  const file = join(newDirectory(), "file");
  writeFileSync(file, "");
  await using off = catalogIn(null);
  await using misplaced = catalogIn(file);
  expect((await indexCalls(off).indexUsers(everything, context)).index.state).toBe("off");
  expect((await indexCalls(misplaced).indexUsers(everything, context)).index).toMatchObject({
    state: "failed",
    problem: expect.stringMatching(/ENOTDIR.*another --index-dir/) as string,
  });
});

test.each([
  [[], null, false],
  [[], { uid: 0, gid: 7, groups: [] }, false],
  [[], { uid: 7, gid: 7, groups: [0] }, false],
  [[], { uid: 7, gid: 7, groups: [8] }, true],
  [["ids:5-7"], { uid: 7, gid: 8, groups: [] }, false],
  [["root"], { uid: 0, gid: 0, groups: [] }, true],
  [["admin"], null, true],
] as const)("a machine with the grants %j may ask as %j: %s", async (grants, caller, isAllowed) => {
  await using off = catalogIn(null);
  const identity = { role: "client", id: "0".repeat(32), grants } as const;
  const asked = withCheckedCallers(indexCalls(off)).indexUsage({ ...everything, depth: 0, caller }, { ...context, identity });
  expect(
    await asked.then(
      ({ index }) => index.state,
      (reason: unknown) => CfsError.from(reason).code,
    ),
  ).toBe(isAllowed ? "off" : "ACCESS_DENIED");
});
