/**
 * `pnpm mutate AREA`: makes small mistakes in rules, and says which of them the tests notice.
 * Mutants exist only in memory. README.md has the options.
 */
import { hash } from "node:crypto";
import { globSync, readFileSync } from "node:fs";
import { parseArgs } from "node:util";
import { areas, noRules } from "./mutate/areas.ts";
import { mutate } from "./mutate/mutants.ts";
import { Trials } from "./mutate/trials.ts";
import type { Fate } from "./mutate/trials.ts";

const usage = `usage: pnpm mutate ${Object.keys(areas).join("|")} [TEST-FILE…] [--sample COUNT] [--seconds LIMIT] [--again REPORT]`;

function limitOf(name: string, text = "Infinity"): number {
  if (Number(text) > 0) return Number(text);
  throw new Error(`--${name} needs a number above 0, and got "${text}"`);
}

function filesOf(patterns: readonly string[], exclude: readonly string[] = []): string[] {
  return patterns.flatMap((pattern) => {
    const paths = globSync(pattern, { exclude });
    if (paths.length === 0) throw new Error(`no file matches ${pattern}; paths begin at the root of the repository`);
    return paths.sort();
  });
}

/** The same names give the same sample. */
function choose(mutants: readonly string[], count: number, reportPath: string | undefined): Set<string> {
  const report = reportPath === undefined ? null : readFileSync(reportPath, "utf8");
  const left = mutants.filter((name) => ["survived", "unhit", "open"].some((fate) => report?.includes(`${fate} ${name}\n`) ?? true));
  if (left.length === 0) throw new Error("the report names no living mutant of these sources; run without --again");
  return new Set(left.sort((one, other) => (hash("sha1", one) < hash("sha1", other) ? -1 : 1)).slice(0, count));
}

async function main(): Promise<void> {
  const options = { sample: { type: "string" }, seconds: { type: "string" }, again: { type: "string" } } as const;
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const [name = "", ...tests] = positionals;
  const area = Object.hasOwn(areas, name) ? areas[name] : undefined;
  if (area === undefined) throw new Error(usage);
  const budgetMs = 1000 * limitOf("seconds", values.seconds);
  const mutants: string[] = [];
  const sources = filesOf(area.rules, noRules).map((path) => {
    const mutated = mutate({ path, text: readFileSync(path, "utf8") }, mutants.length);
    mutants.push(...mutated.mutants);
    return { path, text: mutated.text };
  });
  const chosen = choose(mutants, limitOf("sample", values.sample), values.again);
  using trials = new Trials({ sources, testPaths: filesOf(tests.length > 0 ? tests : area.tests) });
  // A child in an endless loop would not notice that this process has gone.
  process.on("exit", () => trials[Symbol.dispose]());
  process.on("SIGTERM", () => process.exit(143));
  await trials.survey();
  const counts: Record<Fate, number> = { killed: 0, hung: 0, survived: 0, unhit: 0, open: 0 };
  for (const [number, mutant] of mutants.entries()) {
    if (!chosen.has(mutant)) continue;
    const fate = await trials.fateOf(number, budgetMs);
    counts[fate] += 1;
    console.log(`${fate} ${mutant}`);
  }
  const percent = Math.floor((100 * (counts.killed + counts.hung)) / chosen.size);
  const fates = Object.entries(counts).map(([fate, count]) => `${count} ${fate}`);
  console.log(`${name}: score ${percent} % with ${chosen.size} of ${mutants.length} mutants: ${fates.join(", ")}`);
}

process.env["NODE_COMPILE_CACHE"] ??= `${import.meta.dirname}/../.toolchain/compile-cache`;
await main().catch((reason: unknown) => {
  console.error(reason instanceof Error ? reason.message : reason);
  process.exitCode = 1;
});
