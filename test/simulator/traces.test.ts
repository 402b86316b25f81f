/** A seed that fails must fail again, so nothing but the seed may decide a simulated run. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { scriptArguments } from "@cfs/testkit";
import { families } from "@cfs/testkit/sim";
import { expect, test } from "vitest";

const script = fileURLToPath(new URL("../../scripts/sim.ts", import.meta.url));
/** These add nothing to `feed`, which runs all their code. */
const contained = ["sharded", "cluster", "snapshots", "trash"];
const compared = families.filter(({ name }) => !contained.includes(name)).map(({ name }) => `--${name}`);

async function outputOf(...flags: readonly string[]): Promise<string> {
  const words = scriptArguments(script, [...compared, "--seed", "11", ...flags]);
  return (await promisify(execFile)(process.execPath, words, { maxBuffer: 256 << 20 })).stdout;
}

const endsOf = (output: string): string[] => output.match(/^\w+ seed 11: .*\ntrace [\da-f]{16}$/gm) ?? [];

test("one seed is one trace, in another process and told as a story", { timeout: 1_800_000 }, async () => {
  const [plain, told] = await Promise.all([outputOf(), outputOf("--trace")]);
  expect(endsOf(plain)).toHaveLength(compared.length);
  expect(endsOf(told)).toEqual(endsOf(plain));
  expect(told.split("\n").length).toBeGreaterThan(20 * compared.length);
});
