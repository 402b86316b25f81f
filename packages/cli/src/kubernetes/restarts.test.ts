/** How long a pod stays whose maintenance the cluster refuses. */
import { CfsError, silentLogger } from "@cfs/core";
import { expect, onTestFinished, test, vi } from "vitest";
import { prepareStop } from "./restarts.ts";

const askerOf =
  (admin: object): Parameters<typeof prepareStop>[3] =>
  (_pod, signal) =>
  async (_what, work) => {
    for (;;) {
      const [attempt] = await Promise.allSettled([work(admin as never)]);
      if (attempt.status === "fulfilled") return attempt.value;
      await new Promise((resolve) => void setTimeout(resolve, 5_000));
      signal.throwIfAborted();
    }
  };
const down = { isServing: true, reasons: [{ code: "server-down" }] };
const three = { spec: { replicas: 3 } };

test.for<[string, object, object | null, boolean]>([
  ["another server is down", down, three, true],
  ["the control plane is away too", down, new CfsError("UNREACHABLE", "away"), true],
  ["nothing serves anyway", { ...down, isServing: false }, three, false],
  ["the cluster never has a spare server", { ...down, reasons: [] }, three, false],
  ["no pod is wanted", down, { spec: { replicas: 0 } }, false],
  ["the StatefulSet is being deleted", down, { ...three, metadata: { deletionTimestamp: "now" } }, false],
  ["the StatefulSet is gone", down, null, false],
  ["the account is gone", down, new CfsError("ACCESS_DENIED", "gone"), false],
])("a stop when %s", async ([, verdict, set, stays]) => {
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  const admin = {
    nodeList: async () => ({ nodes: [1, 2, 3].map((number) => ({ number, maintenanceUntilSec: 0 })) }),
    maintenanceStart: vi.fn<() => Promise<object>>().mockRejectedValue(new CfsError("BUSY", "refused")),
    maintenanceList: async () => ({ servers: [] }),
    health: async () => ({ verdict }),
  };
  const api = { get: () => (set instanceof CfsError ? Promise.reject(set) : Promise.resolve(set)) };
  const pod = { api, logger: silentLogger, node: 3, maintenanceMs: 1_000 };
  let isStaying = true;
  const stopped = prepareStop(pod as never, 60_000, new AbortController().signal, askerOf(admin)).then(() => (isStaying = false));
  await vi.advanceTimersByTimeAsync(3_600_000);
  expect(isStaying).toBe(stays);
  admin.maintenanceStart.mockResolvedValue({});
  await Promise.all([stopped, vi.advanceTimersByTimeAsync(10_000)]);
});
