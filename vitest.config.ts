/**
 * Test projects: `unit` runs beside the sources and needs nothing; `system` mounts real file
 * systems. Three files run at a time, the long ones of `system` first: a system test waits for
 * processes, leases and drives most of its time.
 */
import { fileURLToPath } from "node:url";
import { defineConfig } from "vitest/config";
import { BaseSequencer } from "vitest/node";
import type { TestSpecification } from "vitest/node";

const conditions = ["cfs-source"];
/** The default of one second is too short for a loaded machine. */
const expect = { poll: { timeout: 20_000 } };

// Tests start hundreds of processes; each compiles its code only once, as `cfs` itself does.
process.env["NODE_COMPILE_CACHE"] ??= fileURLToPath(new URL(".toolchain/compile-cache", import.meta.url));

class SystemFirst extends BaseSequencer {
  override sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const place = ({ project, moduleId }: TestSpecification): string => `${project.name === "system" ? 0 : 1} ${moduleId}`;
    return Promise.resolve([...files].sort((one, other) => (place(one) < place(other) ? -1 : 1)));
  }
}

export default defineConfig({
  test: {
    maxWorkers: 3,
    sequence: { sequencer: SystemFirst },
    projects: [
      {
        resolve: { conditions },
        ssr: { resolve: { conditions } },
        test: {
          name: "unit",
          include: ["{packages,native,scripts}/**/*.test.ts"],
          exclude: ["**/node_modules/**", "**/dist/**"],
          // Loading the modules again for each file would take minutes.
          isolate: false,
          expect,
          // The limits only end a hang. Some tests compute for 20 s on a slow and busy machine.
          testTimeout: 120_000,
          hookTimeout: 120_000,
        },
      },
      {
        resolve: { conditions },
        ssr: { resolve: { conditions } },
        test: { name: "system", include: ["test/**/*.test.ts"], expect, testTimeout: 180_000, hookTimeout: 180_000 },
      },
    ],
  },
});
