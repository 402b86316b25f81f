/**
 * Test projects: `unit` runs beside the sources and needs nothing; `system` mounts real file
 * systems. Three files run at a time, because a system test waits for processes, leases and drives
 * most of its time. The unit tests come first, because their failures are the easiest to read.
 */
import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { BaseSequencer } from "vitest/node";
import type { TestSpecification } from "vitest/node";
import { EarlyFailures } from "./scripts/early-failures.ts";
import { TestTimes } from "./scripts/test-times.ts";
import { youngWorkers } from "./scripts/young-workers.ts";

/** Each product. `npm test` runs these, and `test:system` the rest. */
const firstSystemTests = [
  "test/posix/posix.test.ts",
  "test/cluster/fail-over.test.ts",
  "test/nfs/storage.test.ts",
  "test/volumes/clients.test.ts",
  "test/pool/first-pool.test.ts",
  "test/tier/read-only.test.ts",
  "test/s3/objects.test.ts",
  "test/smb/gateway.test.ts",
  "test/releases/exports.test.ts",
];
/** All commands run it, and it gives each its part of the archives. */
const storedData = "test/releases/stored-data.test.ts";
/** The long tests that guard data. CI runs them by `test:data`, and `test:system` has them too. */
const dataTests = [
  "packages/storage/src/journal/journal-{kill,crash.prop}.test.ts",
  "packages/storage/src/kv/{mirrored-kv-kill,mirrored-kv-faults.prop,value-files}.test.ts",
  "packages/storage/src/raw/power-cuts.prop.test.ts",
  "packages/replication/src/group-log/group-log-{damage,crash.prop,faults.prop,reuse.prop}.test.ts",
  "packages/testkit/src/{sim/regressions,shard/batch-crashes}.test.ts",
  "packages/testkit/src/sim/{together,power,origins}/*.test.ts",
  "packages/testkit/src/sim/space/last-bytes.test.ts",
  "packages/server/src/stuck-workers.test.ts",
  "test/crash/{answered,crash,damaged-drives,next-client}.test.ts",
  "test/cluster/{synced-writes,power-cut}.test.ts",
  "test/mounts/{checker,kernel-caches,racing-names,sync-and-umount}.test.ts",
  "test/drives/{lasting-damage,raw-devices}.test.ts",
  "test/nfs/{callers,reclaims}.test.ts",
  "test/volumes/users.test.ts",
  "test/origin/write-order.test.ts",
  "test/rescue/damaged-state.test.ts",
];
const isSystemTest = (pattern: string): boolean => pattern.startsWith("test/");
const dataUnitTests = dataTests.filter((pattern) => !isSystemTest(pattern));
/** They run in `test:system`, so that `npm test` ends within 20 minutes on a slow machine. */
const longUnitTests = [
  ...dataUnitTests,
  "packages/testkit/src/sim/{mount,dark,fences,half-dead,lifetimes,scale,services,space}/*.test.ts",
  "packages/testkit/src/{shard/catch-up,conformance/transport-suite}.test.ts",
  "packages/catalog/src/{catalog,indexer/follower.prop}.test.ts",
  "packages/client/src/direct/thread-links.test.ts",
  "packages/drives/src/service/pushes.test.ts",
  "packages/engine/src/upkeep/reclaim/{defragmenter,large-deletes}.test.ts",
  "packages/engine/src/upkeep/repair/rebuild-rate.test.ts",
  "packages/membership/src/testing/planted.test.ts",
  "packages/object-store/src/watchdog.test.ts",
  "packages/pool/src/parity/commit.test.ts",
  "packages/rpc/src/fabric/fabric.test.ts",
  "packages/server/src/{odd-requests,stores/changers,trust/node-trust}.test.ts",
  "packages/sites/src/replica/{merge-rules,replica,with-discards,with-services}.test.ts",
  "packages/storage/src/{device/ring-io,encryption/drive-keys}.test.ts",
  "packages/sync/src/exclusions.prop.test.ts",
  "packages/tier/src/size.test.ts",
  "scripts/{sim,mutate}.test.ts",
];
const part = process.env["CFS_SYSTEM_TESTS"] ?? "";
const unitTestsByPart: Readonly<Record<string, string[]>> = { data: dataUnitTests, rest: longUnitTests };
const systemTestsByPart: Readonly<Record<string, string[]>> = {
  first: [storedData, ...firstSystemTests],
  data: [storedData, ...dataTests.filter(isSystemTest)],
  bench: ["test/**/*.bench.ts"],
};
const setupFiles = ["scripts/fixed-seeds.ts", "scripts/child-limits.ts"];
const conditions = ["cfs-source"];
/** The default of one second is too short for a loaded machine. */
const expect = { poll: { timeout: 20_000 } };

// Tests start hundreds of processes; each compiles its code only once, as `cfs` itself does.
process.env["NODE_COMPILE_CACHE"] ??= fileURLToPath(new URL(".toolchain/compile-cache", import.meta.url));

class UnitFirst extends BaseSequencer {
  override sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    // The longest file would otherwise run alone at the end.
    const place = ({ project, moduleId }: TestSpecification): string =>
      moduleId.endsWith(storedData) ? "" : `${project.name === "unit" ? 0 : 1} ${moduleId}`;
    return Promise.resolve([...files].sort((one, other) => (place(one) < place(other) ? -1 : 1)));
  }
}

export default defineConfig({
  test: {
    maxWorkers: 3,
    reporters: [new TestTimes(), new EarlyFailures(), "default"],
    sequence: { sequencer: UnitFirst },
    projects: [
      {
        test: {
          name: "unit",
          include: unitTestsByPart[part] ?? ["{packages,native,scripts}/**/*.test.ts"],
          exclude: ["**/node_modules/**", "**/dist/**", ...(part === "first" ? longUnitTests : [])],
          pool: youngWorkers,
          isolate: false,
          // Node loads the code. Vite would turn each use of an import into the call of a getter.
          experimental: { viteModuleRunner: false, nodeLoader: false },
          // Simulations make much short-lived garbage, which a large young generation never copies.
          execArgv: ["--conditions=cfs-source", "--disable-warning=ExperimentalWarning", "--min-semi-space-size=32"],
          setupFiles,
          expect,
          // The limits only end a hang. Some tests compute for 20 s on a slow and busy machine.
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        resolve: { conditions },
        ssr: { resolve: { conditions } },
        // The global set-up has an environment of its own, and must not need the output of tsc.
        environments: { __vitest__: { resolve: { conditions } } },
        test: {
          name: "system",
          include: systemTestsByPart[part] ?? ["test/**/*.test.ts"],
          exclude: part === "rest" ? firstSystemTests : [],
          globalSetup: ["test/machine.ts", "test/bundled-program.ts"],
          setupFiles,
          expect,
          testTimeout: 180_000,
          hookTimeout: 180_000,
        },
      },
    ],
  },
});
