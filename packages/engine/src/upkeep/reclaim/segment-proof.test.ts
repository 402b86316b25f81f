/** A kill can come between the free of a segment's fragments and the drop of its record. */
import { expect, test, vi } from "vitest";
import { EngineBed } from "../../testing/engine-bed.ts";

test("segments whose delete was interrupted go, with one look at each and no sign of damage", async () => {
  const told = vi.fn<(message: string) => void>();
  await using bed = await EngineBed.start({ logger: { debug: () => undefined, info: told, warn: told, error: told } });
  const { segments } = bed.engine;
  const { references, reclaimer } = bed.work;
  const ino = await bed.create();
  for (const offsetBytes of [0, 1 << 20]) await bed.write({ ino, offsetBytes, lengthBytes: 300_000 });
  const [whole = expect.unreachable(), half = expect.unreachable()] = await bed.segments();
  // Without homes, as under older rules.
  for (const { id } of [whole, half]) bed.engine.shards.first.state.references.setHomes(id, null);
  // On a busy server, many rounds of the reclaimer pass before a walk is due.
  const walks = vi.spyOn(references, "walkIfDue").mockResolvedValue();
  const suspect = vi.spyOn(references, "suspect");
  const looks = vi.spyOn(segments, "tableBytes");
  told.mockClear();
  await bed.punch(ino, 0, (1 << 20) + 300_000);
  for (const place of [...whole.places, ...half.places.slice(1)]) await bed.damage(place);
  const soon = { timeout: 25_000, interval: 50 };
  await vi.waitFor(() => expect(suspect.mock.calls.length).toBeGreaterThanOrEqual(6), soon);
  walks.mockRestore();
  await vi.waitFor(() => expect(reclaimer.segmentsDropped).toBe(2), soon);
  expect(looks).toHaveBeenCalledTimes(2);
  expect(told.mock.calls).toEqual([]);
  expect(segments.counts).toMatchObject({ degradedReads: 0, checksumErrors: 0 });
  expect(await bed.check()).toEqual([]);
});
