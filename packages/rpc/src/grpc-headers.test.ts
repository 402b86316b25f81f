/** Headers of gRPC at the ends of their ranges. */
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { decodeGrpcMessage, trailersOf } from "./grpc-status.ts";
import { parseGrpcTimeout } from "./grpc-timeout.ts";

test("a deadline that no timer can hold is the longest one that it can", () => {
  expect(["596H", "597H", "99999999H"].map((header) => parseGrpcTimeout(header))).toEqual([596 * 3_600_000, 2 ** 31 - 1, 2 ** 31 - 1]);
});

test("no status text begins or ends with a space, which HTTP/2 forbids", () => {
  const trailers = trailersOf(new CfsError("INVALID", "abc ".repeat(300), { details: { next: " a " } }));
  expect(trailers["grpc-message"]).toMatch(/c%20$/);
  expect(trailers["cfs-next-step"]).toBe("%20a%20");
  expect(decodeGrpcMessage("%20a%20")).toBe(" a ");
});
