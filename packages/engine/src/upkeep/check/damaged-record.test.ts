/** A segment record that cannot be decoded is a finding, and hides no damage behind it. */
import { silentLogger, systemClock } from "@cfs/core";
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";
import { checkerOptions } from "./checker.ts";
import { fsck } from "./fsck.ts";
import { scrub } from "./scrub.ts";

const never = new AbortController().signal;
const clock = { ...systemClock(), after: (_delayMs: number, callback: () => void) => systemClock().after(1, callback) };
const afterRecords = { linkPassCount: 1, linkPassesDone: 1, shardsDone: 1, segment: 0, segmentsDone: 0 };

async function damage(bed: EngineBed) {
  for (let count = 0; count < 2; count++) await bed.write({ ino: await bed.create(), offsetBytes: 0, lengthBytes: 200_000 });
  const [first, second] = await bed.segments();
  await bed.damage(second.places[5]);
  bed.damageRecord(first.id);
  const expected = new RegExp(`the record of segment ${first.id} is damaged.*fragment 5 of segment ${second.id} `);
  return { parts: { engine: bed.engine, drives: { members: [], noteDamage: () => undefined }, clock, logger: silentLogger }, expected };
}

test.each([
  [Infinity, { repair: false }],
  [0, { repair: true }],
  [0, { repair: false, cursor: afterRecords }],
])("fsck with a screening from %d items on, as %j", async (itemsMin, request) => {
  await using bed = await EngineBed.start();
  using _limit = vi.spyOn(checkerOptions, "itemsMin", "get").mockReturnValue(itemsMin);
  const { parts, expected } = await damage(bed);
  const reports = await Array.fromAsync(fsck(parts, request, never));
  const findings = reports.flatMap((report) => report.findings);
  expect(findings.join()).toMatch(expected);
  // Both phases name the record, and it counts once.
  expect(reports.at(-1)?.problemsFound).toBe("cursor" in request ? 2 : findings.length - 1);
});

test("the scrub", async () => {
  await using bed = await EngineBed.start();
  const { parts, expected } = await damage(bed);
  const reports = await Array.fromAsync(scrub(parts, { driveId: "", bytesPerSecondMax: 0 }, null, never));
  expect(reports.flatMap(({ findings }) => findings).join()).toMatch(expected);
  expect(reports.at(-1)).toMatchObject({ fragmentsBad: 2, fragmentsRepaired: 1 });
});
