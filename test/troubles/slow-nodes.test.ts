/**
 * Needs root, /dev/fuse, loop devices and network namespaces. One node freezes, or its drive takes
 * a second for each write. The others go on without it.
 */
import { setTimeout } from "node:timers/promises";
import { whyNoDrives } from "@cfs/testkit";
import { expect, test } from "vitest";
import { isLong } from "../settings.ts";
import { Load, percentile, report } from "./load.ts";
import type { Server } from "./server.ts";
import { isSkipped, testTimeoutMs, withSite } from "./site.ts";

const noDrives = await whyNoDrives("loop");
if (noDrives !== null) console.warn(`slow nodes are not tested: ${noDrives}`);

const samples = isLong ? 500 : 30;
/** The long form measures from this time after the fault. */
const adaptMs = isLong ? 5_000 : 0;

/** Each fault lasts until the signal. */
const faults: Readonly<Record<string, (server: Server, signal: AbortSignal) => Promise<void>>> = {
  frozen: async (server, signal) => {
    server.signal("SIGSTOP");
    await new Promise((resolve) => signal.addEventListener("abort", resolve));
    server.signal("SIGCONT");
  },
  slow: async ({ drive }, signal) => {
    while (!signal.aborted) {
      await drive.freeze();
      await setTimeout(1_000);
      await drive.thaw();
    }
  },
};

test.skipIf(isSkipped() || noDrives !== null)("a frozen or slow node does not hold up the others", { timeout: testTimeoutMs }, async () => {
  await withSite(async (site) => {
    site.driveKind = "loop";
    await site.growTo(isLong ? 6 : 3);
    const load = new Load(site, await site.mount(), ["small"]);
    const p99 = async (): Promise<number> => percentile(await load.measure(() => load.goesOn(samples)), 99);
    for (const [name, fault] of Object.entries(faults)) {
      for (const role of ["follower", "leader"]) {
        const victim = (role === "leader" ? site.serving : site.followers[0]) ?? expect.unreachable("there are followers");
        const beforeMs = await p99();
        const end = new AbortController();
        const lasting = fault(victim, end.signal);
        try {
          const replaced = site.until("another node serves", () => site.serving !== victim);
          const stallMs = await load.stallMs(() => Promise.all([replaced, setTimeout(adaptMs)]));
          report(`${name} ${role}: p99 ${beforeMs} ms before and ${await p99()} ms after, stall`, stallMs);
        } finally {
          end.abort();
          await lasting;
        }
        await site.settled();
      }
    }
    await load.verify();
  });
});
