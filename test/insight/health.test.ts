/** The verdict and the history of a cluster whose servers are killed. Needs root and /dev/fuse. */
import { spawn } from "node:child_process";
import { adminService } from "@cfs/api";
import type { ClusterEvent, EventsReply, SpaceReply, Verdict } from "@cfs/api";
import { systemClock } from "@cfs/core";
import { addressOf, callUnary } from "@cfs/rpc";
import type { UnaryMethod } from "@cfs/rpc";
import { programArguments } from "@cfs/testkit";
import type { TestNode } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";
import { Operator } from "../cluster/operator.ts";
import { whySkipped } from "../settings.ts";

const reason = whySkipped("the verdict and the events");
const patiently = { timeout: 60_000, interval: 250 };

async function json<Reply>(operator: Operator, line: string, by?: TestNode): Promise<Reply> {
  return JSON.parse((await operator.cfs(`${line} --json`, by)).stdout) as Reply;
}

/** Cheaper than a command. */
function call<Request, Reply>({ address }: TestNode, method: UnaryMethod<Request, Reply>, request: Request): Promise<Reply> {
  return callUnary({ clock: systemClock() }, addressOf(address), method, request, { timeoutMs: 20_000 });
}

/** The result gives what `cfs admin events --follow` has printed so far. */
function follow(nodes: readonly TestNode[]): () => ClusterEvent[] {
  const words = ["admin", "events", "--follow", "--json", "--server", nodes.map(({ address }) => address).join()];
  const child = spawn(process.execPath, programArguments(words), { stdio: ["ignore", "pipe", "ignore"], timeout: 300_000 });
  onTestFinished(() => void child.kill("SIGKILL"));
  let text = "";
  child.stdout.on("data", (bytes: Buffer) => (text += bytes.toString()));
  return () => text.split("\n").slice(0, -1).map((line) => JSON.parse(line) as ClusterEvent); // prettier-ignore
}

function phasesOf(events: readonly ClusterEvent[], kind: string, subject: number): string[] {
  return events.filter((one) => one.kind === kind && one.subject === String(subject)).map(({ phase }) => phase);
}

/** A new mount reads from the drives of all servers, past the one that serves. */
async function checkFigures(operator: Operator): Promise<void> {
  await operator.write("tree", 16);
  await operator.settled();
  await operator.compare();
  const moved = async (): Promise<number> => {
    const { steps, stepMs } = await call(operator.node(2), adminService.figures, { sinceMs: 0 });
    const sum = (name: "readBytes" | "writtenBytes"): number => steps.reduce((bytes, step) => bytes + (step[name] * stepMs) / 1000, 0);
    return Math.min(sum("readBytes"), sum("writtenBytes"));
  };
  await expect.poll(moved, patiently).toBeGreaterThanOrEqual(16 << 20);
  const [{ parts, totalBytes, trend }, table] = await Promise.all([
    json<SpaceReply>(operator, "admin space"),
    operator.must("admin figures --since 15m"),
  ]);
  expect(table).toMatch(/UTC +\d+ .*MiB/);
  expect([parts.reduce((sum, { bytes }) => sum + bytes, 0), trend.state]).toEqual([totalBytes, "unknown"]);
  expect(parts.find(({ name }) => name === "files")?.bytes).toBeGreaterThanOrEqual(16 << 20);
}

test.skipIf(reason !== null)("each loss has its verdict and one event, also without a majority and after restarts", async () => {
  await Operator.with({ nodes: 3, drives: 2 }, async (operator) => {
    await operator.settled(({ protection }) => protection.nodes === 1);
    await checkFigures(operator);
    const screen = (await operator.cfs("admin status")).stdout;
    expect(screen).toMatch(/^server .* ok\n[^]*may fail now +2 drives, or 1 server\nservers +3 up/);
    const coordinator = (await operator.status()).nodes.find(({ role }) => role === "ROLE_COORDINATES")?.number ?? 1;
    const [first, second, last] = [0, 1, 2].map((step) => ((coordinator - 1 + step) % 3) + 1) as [number, number, number];
    await operator.must("admin scrub", operator.node(last));
    await operator.must("admin snapshot create / --name before");
    const followed = follow([first, last].map((number) => operator.node(number)));
    await expect.poll(() => followed().map(({ kind }) => kind), patiently).toContain("snapshot");

    await operator.node(first).end("SIGKILL");
    await expect.poll(() => phasesOf(followed(), "server-down", first), patiently).toEqual(["begin"]);
    await operator.until(/is down/);
    const { verdict } = await call(operator.node(last), adminService.health, {});
    expect(verdict).toMatchObject({ level: "warning", isServing: true, mayFail: { servers: 0 } });
    const manual = "docs/operating/servers.md#a-server-is-down";
    expect(verdict.reasons).toContainEqual(expect.objectContaining({ code: "server-down", subject: String(first), manual }));

    await operator.node(second).end("SIGKILL");
    await expect.poll(() => phasesOf(followed(), "no-majority", last), patiently).toEqual(["begin"]);
    const [text, alone] = await Promise.all([operator.cfs("admin status"), json<{ verdict: Verdict }>(operator, "admin status")]);
    expect(text.stdout).toMatch(/critical\n.*no server serves.*\n( +- server .*\n)* +next: cfs admin node list/);
    expect(text.code).toBe(1);
    expect(alone).toMatchObject({ error: { code: "UNREACHABLE" }, verdict: { level: "critical", isServing: false } });

    await operator.node(last).end("SIGKILL");
    await Promise.all([first, second, last].map((number) => operator.cluster.restart(operator.node(number))));
    const all = async (): Promise<readonly ClusterEvent[]> =>
      (await json<EventsReply>(operator, "admin events --since 1h", operator.node(first))).events;
    const states = (events: readonly ClusterEvent[]): string[][] => [
      phasesOf(events, "server-down", first),
      phasesOf(events, "no-majority", last),
    ];
    const over = [["begin", "end"], ["begin", "end"]]; // prettier-ignore
    await expect.poll(() => states(followed()), patiently).toEqual(over);
    const events = await all();
    expect(states(events)).toEqual(over);
    expect(events.filter(({ kind }) => ["scrub", "snapshot", "server-joined"].includes(kind)).map((event) => event.text)).toEqual([
      expect.stringMatching(/^server 2 .* has joined$/),
      expect.stringMatching(/^server 3 .* has joined$/),
      expect.stringMatching(/^the scrub of an administrator .* found no damage$/),
      "the snapshot before of / was made",
    ]);
    expect(new Set(followed().map(({ id }) => id)).size).toBe(followed().length);
  });
});
