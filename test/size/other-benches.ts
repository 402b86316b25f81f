/** The figures that need no bed. Their programs in test/bench/src set up what they measure. */
import { join } from "node:path";
import { run, scriptArguments } from "@cfs/testkit";
import type { Figure } from "./figures.ts";

export interface BenchScale {
  readonly fileCount: number;
  readonly memoryBytes: number | null;
  readonly patienceMs: number;
}

async function resultOf<Name extends string>(script: string, args: readonly string[], timeoutMs: number): Promise<Record<Name, number>> {
  const path = join(import.meta.dirname, "../bench/src", script);
  const { code, stdout, stderr } = await run(process.execPath, scriptArguments(path, ["--json", ...args]), { timeoutMs });
  if (code !== 0) throw new Error(`${script} has ended with ${code}\n${stderr.slice(-2_000)}`);
  return JSON.parse(stdout) as Record<Name, number>;
}

/** Its shard is really written: 10 GB beside a bed of 20 million files. */
export async function catchUp({ fileCount, memoryBytes, patienceMs }: BenchScale): Promise<Figure[]> {
  const missedMb = Math.max(2, Math.round(fileCount / 20_000));
  const args = [
    "--shard-mb",
    `${10 * missedMb}`,
    "--missed-mb",
    `${missedMb}`,
    ...(memoryBytes === null ? [] : ["--", "--memory", `${memoryBytes}`]),
  ];
  const { sentBytes, missedBytes } = await resultOf<"sentBytes" | "missedBytes">("catch-up.ts", args, patienceMs);
  return [{ name: `sent, against ${missedMb} MB missed`, unit: "times", value: sentBytes / missedBytes, goal: { max: 2 } }];
}

export async function disks({ memoryBytes, patienceMs }: BenchScale): Promise<Figure[]> {
  const { share } = await resultOf<"share">(
    "rebuild.ts",
    memoryBytes === null ? [] : ["--memory-mib", `${Math.round(memoryBytes / 2 ** 20)}`],
    patienceMs,
  );
  return [{ name: "rebuild, against the sequential rate", unit: "times", value: share, goal: { min: 0.7 } }];
}

export async function coldState({ patienceMs }: BenchScale): Promise<Figure[]> {
  const { ratio } = await resultOf<"ratio">("cold-state.ts", [], patienceMs);
  return [{ name: "99th percentile, against alone", unit: "times", value: ratio, goal: { max: 2 } }];
}
