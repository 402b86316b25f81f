/** An overlay reads like one store, and leaves the one below alone. */
import { expect, test } from "vitest";
import { MemoryKv } from "./memory-kv.ts";
import { OverlayKv } from "./overlay-kv.ts";

test("a scan passes whole pages of deleted keys", async () => {
  const [below, old, young] = [new MemoryKv(), Uint8Array.of(1), Uint8Array.of(2)];
  below.write(["a", "b", "c", "d", "e"].map((key) => ({ key, value: old })));
  const overlay = new OverlayKv(below);
  overlay.write([...["a", "b"].map((key) => ({ key, value: null })), ...["c", "z"].map((key) => ({ key, value: young }))]);
  expect(await overlay.scan({ begin: "", end: "~", limit: 2 })).toEqual([
    { key: "c", value: young },
    { key: "d", value: old },
  ]);
  expect([overlay.get("a"), below.get("a"), below.get("z")]).toEqual([null, old, null]);
});
