import { expect, test } from "vitest";
import { ReservedSpace } from "./reserved-space.ts";

test("the space of a shard that moves counts once, before any node has reported", () => {
  const [stays, leaves, comes] = [1, 20, 300].map((reservedBytes) => ({ usage: () => ({ reservedBytes }) }) as never);
  const reserved = new ReservedSpace([stays, leaves]);
  reserved.elsewhereBytes = 300;
  for (const states of [[stays], [stays, comes]]) {
    reserved.follow(states);
    expect(reserved.bytes).toBe(321);
  }
});
