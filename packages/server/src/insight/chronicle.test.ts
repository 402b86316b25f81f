/** Which events a coordinator makes of what it sees. */
import { readFileSync } from "node:fs";
import type { Drive, Reason } from "@cfs/api";
import { silentLogger, systemRandom } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { expect, test, vi } from "vitest";
import { kindOf, reason, reasonCodes } from "../admin/reasons.ts";
import type { Scene } from "../admin/reasons.ts";
import { Chronicle } from "./chronicle.ts";

class Bed {
  readonly clock = new ManualClock();
  readonly time = { isUnchecked: false };
  reasons: Reason[] = [];
  drives: Scene["drives"] = [];
  lost: Reason | null = null;
  coordinator = this.newEpoch();
  readonly chronicle = new Chronicle({
    self: 1,
    drives: () => [{ path: "/nonexistent", driveId: "" }],
    nodes: () => [],
    keepers: () => [],
    call: () => expect.unreachable("there is no other node"),
    coordinator: () => this.coordinator,
    isFirstKeeper: () => true,
    lostMajority: () => this.lost,
    time: this.time,
    nowMs: () => (this.time.isUnchecked ? 9e9 : 60_000) + Math.floor(this.clock.monotonicMs()),
    clock: this.clock,
    random: systemRandom(),
    logger: silentLogger,
  });

  newEpoch(): NonNullable<ReturnType<ConstructorParameters<typeof Chronicle>[0]["coordinator"]>> {
    const scene = (): Scene => ({ servers: [], drives: this.drives, drains: [], mounts: [] });
    return { sight: () => ({ reasons: this.reasons, scene: scene(), isCurrent: true, space: { usedBytes: 1, availableBytes: 2 } }) };
  }

  async after(seconds: number): Promise<string[]> {
    const ask = () => this.chronicle.events({ sinceMs: 0, countMax: 0, position: "", waitMs: 0 }, new AbortController().signal);
    await ask();
    this.chronicle.start();
    await this.clock.run(1_000 * seconds);
    return (await ask()).events.map(({ text }) => text);
  }
}

test("a state has two events, however its numbers change, and a short one has none", async () => {
  const bed = new Bed();
  bed.reasons = [reason("space-low", "86 % full")];
  await bed.after(5);
  bed.reasons = [];
  expect(await bed.after(20)).toEqual([]);
  for (const share of [87, 88]) {
    bed.reasons = [reason("space-low", `${share} % full`), reason("not-checked", "this is never an event")];
    expect(await bed.after(20)).toEqual(["87 % full"]);
  }
  bed.reasons = [];
  expect(await bed.after(20)).toEqual(["87 % full", "the drives are not nearly full any more, after 40 s"]);
  expect(bed.chronicle.samples).toHaveLength(1);
});

test("one look that stalls hides no state that follows it", async () => {
  const bed = new Bed();
  await bed.after(5);
  const sight = bed.coordinator.sight();
  vi.spyOn(bed.coordinator, "sight").mockImplementationOnce(() => {
    vi.spyOn(bed.clock, "monotonicMs").mockReturnValueOnce(bed.clock.monotonicMs() + 200);
    return sight;
  });
  await bed.after(1);
  bed.reasons = [reason("drive-failing", "a disk fails", { subject: "aaaaaaaa" })];
  expect(await bed.after(2)).toEqual(["a disk fails"]);
});

test("a failed drive is not well because a new coordinator knows nothing yet, or its server is away", async () => {
  const bed = new Bed();
  const show = (state: Drive["state"]): void => {
    bed.drives = [{ driveId: "aaaaaaaa", node: 1, path: "/d", state }];
    bed.reasons = state === "DRIVE_FAILED" ? [reason("drive-lost", "it is failed", { subject: "aaaaaaaa" })] : [];
  };
  for (const [state, seconds] of [["DRIVE_FAILED", 5], ["DRIVE_ONLINE", 2], ["DRIVE_AWAY", 30], ["DRIVE_FAILED", 5]] as const) {
    bed.coordinator = bed.newEpoch();
    show(state);
    expect(await bed.after(seconds), state).toEqual(["it is failed"]);
  } // prettier-ignore
  show("DRIVE_ONLINE");
  expect((await bed.after(2))[1]).toMatch(/^drive aaaaaaaa \(\/d\) works again/);
});

const atRisk = (subject: string): Reason => reason("data-at-risk", subject, { subject });

test.each([
  [atRisk("host"), atRisk("server")],
  [atRisk("rack"), atRisk("host")],
  [atRisk("server"), reason("data-unreadable", "unreadable")],
  [reason("data-degraded", "degraded"), reason("data-unreadable", "unreadable")],
  [reason("space-low", "low"), reason("space-full", "full")],
])("a state is not over while a worse one stands in its place: %#", async (first, worse) => {
  const bed = new Bed();
  bed.reasons = [first];
  await bed.after(20);
  bed.reasons = [worse];
  expect(await bed.after(30)).toEqual([first.text, worse.text]);
  bed.reasons = [first];
  expect(await bed.after(30)).toHaveLength(3);
  bed.reasons = [];
  expect(await bed.after(30)).toHaveLength(4);
});

test("a server that is down has not recovered from its overload", async () => {
  const bed = new Bed();
  bed.reasons = [1, 2].map((subject) => reason("server-overloaded", "slow", { subject }));
  await bed.after(5);
  bed.reasons = [reason("server-down", "down", { subject: 1 })];
  expect((await bed.after(20)).filter((text) => text.includes("not overloaded"))).toEqual([expect.stringMatching(/^server 2 /)]);
});

test("a node that has just started does not call the others lost", async () => {
  const bed = new Bed();
  bed.lost = reason("no-majority", "alone", { subject: 1 });
  expect(await bed.after(4)).toEqual([]);
  expect(await bed.after(10)).toEqual(["alone"]);
});

test("a flood of one kind is cut, and text stays one short line", async () => {
  const bed = new Bed();
  for (let count = 0; count < 100; count++) bed.chronicle.record({ kind: "conflict", level: "warning", text: "\n😀".repeat(9_000) });
  const texts = await bed.after(0);
  expect([texts.length, texts.at(-1)]).toEqual([31, "more events of the kind conflict in this minute are left out"]);
  expect(texts[0]).toMatch(/^\\n😀.{300,500}…$/u);
});

test.each(reasonCodes)("the manual lists %s, and has the section with its cure", (code) => {
  const page = (name: string): string => readFileSync(new URL(`../../../../docs/operating/${name}`, import.meta.url), "utf8");
  const { page: cure = "", story } = kindOf(code) ?? {};
  const row = page("health.md")
    .split("\n")
    .find((line) => line.startsWith("| [") && line.includes(`\`${code}\``));
  expect([row?.includes(`(${cure})`), row?.includes(`\`${code}\`\\*`)]).toEqual([true, story !== undefined]);
  const [name = "", anchor] = cure.split("#");
  const anchors = [...page(name).matchAll(/^#+ (.*)$/gm)].map(([, title = ""]) => title.toLowerCase().replaceAll(" ", "-"));
  expect([undefined, ...anchors]).toContain(anchor);
});

test.each([
  [true, 60_000],
  [false, 9e9],
])("an event waits a while for the time of the cluster (it comes: %s)", async (comes, timeMs) => {
  const bed = new Bed();
  bed.time.isUnchecked = true;
  const atMs = bed.clock.monotonicMs();
  bed.chronicle.record({ kind: "conflict", level: "warning", text: "early" });
  expect(await bed.after(5)).toEqual([]);
  bed.time.isUnchecked = !comes;
  await bed.after(comes ? 2 : 32);
  const { events } = await bed.chronicle.events({ sinceMs: 0, countMax: 0, position: "", waitMs: 0 }, new AbortController().signal);
  expect(events).toMatchObject([{ text: "early", timeMs: timeMs + atMs }]);
});
