/** Old files go while appends are on their way. A restart has all that was acknowledged. */
import { CfsError } from "@cfs/core";
import { FaultyIo, MemoryIo, seededRandom } from "@cfs/storage";
import type { FaultRule } from "@cfs/storage";
import { expect, test } from "vitest";
import { appended, bytesOf, created, openLog, settle, snapshotOf } from "../testing/log-bed.ts";

const drives = [0, 1, 2, 3, 4, 5].map((at) => ({ driveId: String(at).repeat(32), path: `/d${at}` }));
const groups = [1, 2, 3, 4, 5, 6];
const seedCount = Number(process.env["CFS_CRASH_RUNS"] ?? (process.env["CFS_LONG"] === "1" ? 5_000 : 25));
const turn = () => new Promise((resolve) => setImmediate(resolve));

function endsAtFailure(reason: unknown): void {
  if (!(reason instanceof CfsError)) throw reason;
}

/** Returns the payloads that a restart lacks. */
async function lostPayloads(seed: number, areDrivesFailing: boolean): Promise<string[]> {
  const random = seededRandom(seed);
  const below = (count: number) => Math.floor(random.next() * count);
  const schedule = (done: () => void): void => void (below(2) === 0 ? queueMicrotask(done) : setImmediate(() => schedule(done)));
  const memory = new MemoryIo({ random, schedule }, { poolBytes: 4 << 20 });
  const io = new FaultyIo({ io: memory });
  const log = await openLog(io, { drives });
  await log.append(groups.map(created));
  const acknowledged: { group: number; index: number; sizeBytes: number }[] = [];
  let isRunning = true;
  const write = async (group: number) => {
    for (let index = 1; isRunning;) {
      const count = 1 + below(3);
      const sizeBytes = 100 + below(9_000);
      await log.append([appended(group, 1, index, count, { payloadBytes: sizeBytes })]);
      for (let at = 0; at < count; at++) acknowledged.push({ group, index: index++, sizeBytes });
      if (below(4) === 0) await log.compact(group, snapshotOf("compacted", index - 1, 1).meta);
      for (let left = below(12); left >= 0; left--) await turn();
    }
  };
  const reclaim = async () => {
    while (isRunning) await log.reclaim(() => true).then(turn);
  };
  const work = Promise.all([...groups.map(write), reclaim()].map((one) => one.catch(endsAtFailure)));
  for (const count = 20 + below(50); acknowledged.length < count;) await turn();
  const rules: FaultRule[] = [];
  for (const left = areDrivesFailing ? [...drives] : []; left.length > 0;) {
    rules.push({ on: "any", path: `${left.splice(below(left.length), 1)[0]?.path}/**`, fail: "IO" });
    io.setRules(rules);
    for (let count = below(12); count > 0; count--) await turn();
  }
  isRunning = false;
  io.setRules([{ on: "any", fail: "IO" }]);
  await work;
  await settle();
  memory.crash();

  await using again = await openLog(memory, { drives });
  const lost: string[] = [];
  for (const { group, index, sizeBytes } of acknowledged) {
    const found = await again.readPayload(group, index).catch(String);
    if (typeof found === "string") lost.push(found);
    else if (Buffer.compare(found, bytesOf(group, index, 1, sizeBytes)) !== 0) lost.push(`${group}/${index} has other bytes`);
  }
  return lost;
}

test.each([
  ["a power cut", false],
  ["the failure of one drive after the other", true],
])("no payload is lost by %s", async (_, areDrivesFailing) => {
  const lost: string[] = [];
  for (let seed = 1; seed <= seedCount; seed++) {
    const [first] = await lostPayloads(seed, areDrivesFailing).catch((reason: unknown) => [String(reason)]);
    if (first !== undefined) lost.push(`seed ${seed}: ${first}`);
  }
  expect(lost).toEqual([]);
});
