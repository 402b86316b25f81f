import { expect, test } from "vitest";
import { replyOf } from "./nats-api.ts";

test("a reply above max_payload becomes an error", () => {
  expect(replyOf("ä", 4)).toBe('"ä"');
  expect(JSON.parse(replyOf("ä", 3))).toMatchObject({ error: { code: "TOO_BIG" } });
});
