/** The tier evicts and holds acknowledgements by this share. */
import { computeCapacity } from "@cfs/drives";
import { expect, test } from "vitest";
import { DriveFill } from "./drive-fill.ts";

test("empty drives are empty, also if the hosts in two racks have several nodes", () => {
  const hosts = [1, 1, 1, 1, 5, 5, 5, 5, 9];
  const table = hosts.map((host, index) => ({ index, node: index + 1, host, domain: host === 9 ? "rack=b" : "rack=a", isLeaving: false }));
  const size = { device: 1, totalBytes: 2 ** 40, freeBytes: 2 ** 40, preparedBytes: 0 };
  const report = computeCapacity(table.map((one) => ({ ...one, ...size, drive: one.index })));
  expect(new DriveFill({ report, availableBytes: report.availableBytes }).share).toBeCloseTo(0);
});
