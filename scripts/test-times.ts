/** Notes how long each test file took, slowest first. A run replaces the rows of its files. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import type { Reporter, TestModule } from "vitest/node";

const path = fileURLToPath(new URL("../.toolchain/test-times.json", import.meta.url));

export class TestTimes implements Reporter {
  onTestRunEnd(modules: readonly TestModule[]): void {
    const seconds = existsSync(path) ? (JSON.parse(readFileSync(path, "utf8")) as Record<string, number>) : {};
    for (const module of modules) {
      const { collectDuration, duration } = module.diagnostic();
      seconds[module.relativeModuleId] = Math.round((collectDuration + duration) / 100) / 10;
    }
    const rows = Object.entries(seconds).toSorted(([, one], [, other]) => other - one);
    writeFileSync(path, `${JSON.stringify(Object.fromEntries(rows), null, 2)}\n`);
  }
}
