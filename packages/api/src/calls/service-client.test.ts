import { expect, test, vi } from "vitest";
import { adminService } from "../services.ts";
import { adminCalls } from "./admin-calls.ts";
import { serviceClient } from "./service-client.ts";

test("a call has the deadline of its definition, and the signal of its client", async () => {
  const client = { call: vi.fn<() => never>(), stream: vi.fn<() => never>() };
  const { signal } = new AbortController();
  const admin = serviceClient({ client, signal }, adminService, adminCalls);
  await admin.status();
  await admin.rebalance();
  await admin.shutdown({ graceMs: 7 });
  admin.fsck({ repair: true });
  expect(client.call.mock.calls).toEqual([
    [adminService.status, {}, { timeoutMs: 15_000, signal }],
    [adminService.rebalance, {}, { timeoutMs: 120_000, signal }],
    [adminService.shutdown, { graceMs: 7 }, { timeoutMs: 15_007, signal }],
  ]);
  expect(client.stream.mock.calls).toEqual([[adminService.fsck, { repair: true }, { timeoutMs: Number.POSITIVE_INFINITY, signal }]]);
});
