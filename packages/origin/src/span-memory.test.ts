/** A buffer that is used again too early would give a reader the bytes of another file. */
import { systemClock } from "@cfs/core";
import { expect, test } from "vitest";
import { SpanBuffer, spanBytes, SpanMemory } from "./span-memory.ts";

test("a buffer comes again only after its last holder, and not after a rest", async () => {
  const works = [];
  const memory = new SpanMemory(systemClock(), (work) => works.push(work));
  const span = new SpanBuffer(memory);
  const [ofFetch, ofReader] = [span.hold(), span.hold()];
  const bytes = span.take(spanBytes);
  ofFetch();
  ofFetch();
  expect(memory.take(spanBytes) === bytes).toBe(false);
  ofReader();
  expect(memory.take(spanBytes - 1)).toBeUndefined();
  expect(memory.take(spanBytes) === bytes).toBe(true);
  memory.give(bytes);
  await Promise.all(works);
  expect(memory.take(spanBytes) === bytes).toBe(false);
  await Promise.all(works);
});
