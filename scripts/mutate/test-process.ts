/**
 * The child process of `pnpm mutate`. It loads the mutated texts in place of their files, and then
 * runs one test with one mutant for each message.
 */
import { once } from "node:events";
import { registerHooks } from "node:module";
import { pathToFileURL } from "node:url";
import fc from "fast-check";
import type { Source } from "../tidy/project.ts";
import { MutantSwitch } from "./mutants.ts";
import { cleanUps, tests, vi } from "./test-list.ts";

/** The first message. Its answer has the names of the tests. */
export interface Setup {
  readonly sources: readonly Source[];
  readonly testPaths: readonly string[];
}

export interface Trial {
  readonly test: number;
  readonly mutant: number | null;
}

export interface Verdict {
  readonly failure: string | null;
  readonly hits: readonly number[];
  readonly tookMs: number;
}

function switchTo(mutant: number | null): MutantSwitch {
  return Object.assign(globalThis, { mutantSwitch: new MutantSwitch(mutant) }).mutantSwitch;
}

async function run({ test, mutant }: Trial): Promise<Verdict> {
  const { hits } = switchTo(mutant);
  const beginMs = performance.now();
  let failure: string | null = null;
  try {
    await tests[test]?.body();
  } catch (reason) {
    failure = String(reason);
  }
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
  vi.restoreAllMocks();
  vi.clearAllMocks();
  return { failure, hits: [...hits], tookMs: performance.now() - beginMs };
}

process.on("disconnect", () => process.exit());
const [{ sources, testPaths }] = (await once(process, "message")) as [Setup];
const texts = new Map(sources.map(({ path, text }) => [pathToFileURL(path).href, text]));
registerHooks({
  resolve: (name, context, next) => next(name === "vitest" ? new URL("./test-list.ts", import.meta.url).href : name, context),
  load(url, context, next) {
    const source = texts.get(url);
    return source === undefined ? next(url, context) : { format: "module-typescript", source, shortCircuit: true };
  },
});
fc.configureGlobal({ seed: 1, endOnFailure: true });
switchTo(null);
for (const path of testPaths) await import(pathToFileURL(path).href);
process.send?.(tests.map(({ name }) => name));
for (;;) {
  const [trial] = (await once(process, "message")) as [Trial];
  process.send?.(await run(trial));
}
