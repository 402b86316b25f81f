/** MemoryKv with many keys. The testkit runs the suite that all key-value stores share. */
import { expect, test } from "vitest";
import { MemoryKv } from "./memory-kv.ts";

test("scans between writes see the keys in order, and do not work through all keys", async () => {
  const [kv, count, value] = [new MemoryKv(), 60_000, new Uint8Array(0)];
  const keyOf = (index: number): string => String(index).padStart(5, "0");
  const keysFrom = async (begin: string, limit: number, from: Pick<MemoryKv, "scan"> = kv): Promise<string> =>
    (await from.scan({ begin, end: "~", limit })).map(({ key }) => key).join();
  const range = (begin: number, length: number): string => Array.from({ length }, (_, index) => keyOf(begin + index)).join();
  let wrongCount = 0;
  for (let index = 0; index < count; index++) {
    const key = keyOf((index * 7919) % count);
    kv.write([{ key, value }]);
    if ((await keysFrom(key, 1)) !== key) wrongCount++;
  }
  expect(wrongCount).toBe(0);
  const snapshot = await kv.snapshot();
  kv.write(Array.from({ length: 50_000 }, (_, index) => ({ key: keyOf(1000 + index), value: null })));
  expect(await keysFrom("", 3000)).toBe(`${range(0, 1000)},${range(51_000, 2000)}`);
  expect(await keysFrom("05000", 10_000)).toBe(range(51_000, 9000));
  expect(await keysFrom("05000", 10_000, snapshot)).toBe(range(5000, 10_000));
});
