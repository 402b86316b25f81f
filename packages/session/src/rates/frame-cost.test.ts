import { expect, test } from "vitest";
import type { ClientMessage } from "../format/session-format.ts";
import { costOf } from "./frame-cost.ts";
import { operationLoadBytes } from "./rate-scheduler.ts";

const mebi = 1 << 20;

test.each([2, 7, 16])("a segment of %i MiB counts with all its bytes for the weights", (mib) => {
  const messages = [
    { type: "request", request: { kind: "store" } },
    {
      type: "packed",
      members: Array.from({ length: mib }, () => ({ command: { type: "write", source: { kind: "payload" }, lengthBytes: mebi } })),
    },
  ] as unknown as ClientMessage[];
  expect(messages.reduce((bytes, message) => bytes + costOf(message, 0).loadBytes, 0)).toBe(mib * mebi + operationLoadBytes);
});
