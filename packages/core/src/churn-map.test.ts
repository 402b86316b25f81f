import { expect, test } from "vitest";
import { ChurnMap } from "./churn-map.ts";

test("entries keep their order while thousands of others come and go", () => {
  const map = new ChurnMap<number, string>();
  for (let key = 0; key < 3_000; key++) {
    map.set(key, `value ${key}`);
    if (key % 1_000 !== 0) expect(map.delete(key)).toBe(true);
  }
  expect(map.delete(1)).toBe(false);
  expect(map.values()).toEqual(["value 0", "value 1000", "value 2000"]);
});
