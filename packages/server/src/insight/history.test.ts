/** The history as a set: its limits, its file, and how two nodes join theirs. */
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { maintenanceService } from "@cfs/api";
import type { ClusterEvent } from "@cfs/api";
import { silentLogger as logger, systemClock } from "@cfs/core";
import { plainText } from "@cfs/storage";
import fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { HistoryExchange } from "./history-exchange.ts";
import { HistoryFiles } from "./history-files.ts";
import { decodeHistory, encodeHistory, isEvent } from "./history-format.ts";
import { eventsMax, History, sampleMs } from "./history.ts";

const clock = systemClock();
const event = (timeMs: number, more: Partial<ClusterEvent> = {}): ClusterEvent => ({
  id: `e${timeMs}`, timeMs, level: "note", kind: "action", subject: "", phase: "moment", text: "a\nb", node: 1, ...more,
}); // prettier-ignore
const events = (from: number, count: number): ClusterEvent[] => Array.from({ length: count }, (_, at) => event(from + at));
const timesOf = (history: History, position = ""): number[] => history.eventsAfter(position).map(({ timeMs }) => timeMs);

test("a state that two coordinators have recorded is told once, also to a reader who follows", () => {
  const history = new History("a");
  const down = (timeMs: number, phase: ClusterEvent["phase"]): ClusterEvent => event(timeMs, { kind: "server-down", phase });
  history.add([down(20, "begin")]);
  const { position } = history;
  history.add([down(10, "begin"), down(30, "end"), down(31, "end"), down(40, "begin"), event(5)]);
  expect(timesOf(history)).toEqual([5, 10, 30, 40]);
  expect(timesOf(history, position)).toEqual([5, 30, 40]);
  expect(timesOf(history, "other:3")).toEqual([5, 10, 30, 40]);
});

test("old events go, except the begin of a state that lasts, and they do not come back", () => {
  const history = new History("a");
  history.add([event(1, { phase: "begin" }), ...events(2, eventsMax + 10)]);
  expect(timesOf(history).slice(0, 2)).toEqual([1, 12]);
  history.onAdded = () => expect.unreachable("nothing was added");
  history.add(events(2, 5));
  expect(timesOf(history)).toHaveLength(eventsMax + 1);
});

test("two years of samples leave two fine days and a coarse year", () => {
  const history = new History("a");
  const all = Array.from({ length: 2 * 365 * 144 }, (_, at) => ({ timeMs: at * sampleMs, usedBytes: at, availableBytes: 0 }));
  for (let at = 0; at < all.length; at += 10_000) history.add(all.slice(at, at + 10_000));
  const days = (from: number): number => ((all.at(-1)?.timeMs ?? 0) - (history.samples.at(from)?.timeMs ?? 0)) / 86_400_000;
  expect([history.samples.length, Math.round(days(-288)), Math.round(days(0))]).toEqual([288 + 1_464, 2, 368]);
});

test("nodes join their histories page by page, and one that has lost its own gets all again", async () => {
  const [one, wire] = [new History("one"), maintenanceService.history];
  let other = new History("other");
  const partsOf = (history: History) => ({ history, clock, logger, keepers: () => [2], call: () => expect.unreachable("it only answers") });
  const exchange = new HistoryExchange({
    ...partsOf(one),
    call: async (_, request) => new HistoryExchange(partsOf(other)).answer(wire.request.decode(wire.request.encode(request))),
  });
  one.add([...events(1, 1_200), { timeMs: 7, usedBytes: 1, availableBytes: 2 }]);
  other.add(events(1_000, 900));
  await exchange.join();
  await expect.poll(() => [timesOf(one).length, timesOf(other).length, other.samples.length]).toEqual([1_899, 1_899, 1]);
  other = new History("new");
  await exchange.join();
  await expect.poll(() => timesOf(other)).toEqual(timesOf(one));
});

test("the files survive a torn line and a lost drive, and a drive of somebody else gets none", async () => {
  const base = mkdtempSync(join(tmpdir(), "cfs-history-"));
  onTestFinished(() => rmSync(base, { recursive: true }));
  const drives = ["a1", "b2", "c3"].map((driveId) => ({ driveId, path: join(base, driveId) }));
  for (const { path, driveId } of drives) {
    mkdirSync(path);
    writeFileSync(join(path, "identity.json"), driveId === "c3" ? "another" : driveId);
  }
  const run = async (added: ClusterEvent): Promise<number[]> => {
    const history = new History("run");
    const files = new HistoryFiles({ history, keys: plainText, drives: () => drives, clock, logger });
    history.onAdded = () => files.save();
    await files.whenRead();
    history.add([added]);
    await expect.poll(() => readFileSync(join(base, "b2/history.log"), "utf8")).toContain(added.id);
    await files.close();
    return timesOf(history);
  };
  await run(event(1));
  rmSync(join(base, "a1"), { recursive: true });
  writeFileSync(join(base, "b2/history.log"), '{"v":1,"id":"torn', { flag: "a" });
  await run(event(2));
  expect(await run(event(3))).toEqual([1, 2, 3]);
  expect([readdirSync(base), readdirSync(join(base, "c3"))]).toEqual([["b2", "c3"], ["identity.json"]]);
});

test("whatever a damaged file yields is a record that other nodes take", () => {
  const lines = [event(1), { timeMs: 1, usedBytes: 2, availableBytes: 3 }];
  expect(decodeHistory(encodeHistory(lines))).toEqual(lines);
  const value = fc.oneof(fc.jsonValue(), fc.constantFrom(-1, 0.5, 1e300, "x".repeat(3_000)));
  const changed = fc.tuple(fc.constantFrom(...lines), fc.constantFrom("v", "usedBytes", ...Object.keys(event(1))), value);
  const line = fc.oneof(
    fc.string(),
    fc.json(),
    changed.map(([record, name, wrong]) => JSON.stringify({ v: 1, ...record, [name]: wrong })),
  );
  const { request } = maintenanceService.history;
  fc.assert(
    fc.property(line, (text) => {
      for (const record of decodeHistory(text)) {
        const message = isEvent(record) ? { events: [record], samples: [] } : { events: [], samples: [record] };
        expect(request.decode(request.encode({ ...message, position: "" }))).toMatchObject(JSON.parse(JSON.stringify(message)) as object);
      }
    }),
    { numRuns: 1_000 },
  );
});
