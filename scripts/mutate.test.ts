/** Mutation testing of a small rule, in a real child process. */
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { areas } from "./mutate/areas.ts";
import { mutate } from "./mutate/mutants.ts";
import { Trials } from "./mutate/trials.ts";

const text = `// Offsets count characters: …
export function rule(count: number): boolean {
  while (count % 2) count++;
  return count + 1 >= 3 && count !== 8;
}`;

async function fatesWith(claim: string): Promise<string[]> {
  const folder = mkdtempSync(join(tmpdir(), "cfs-mutate-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [path, testPath] = [join(folder, "rule.mts"), join(folder, "test.mts")];
  writeFileSync(path, text);
  writeFileSync(testPath, `import { expect, test } from "vitest"; import { rule } from "./rule.mts"; test("it", () => ${claim});`);
  const mutated = mutate({ path: "rule.ts", text }, 0);
  using trials = new Trials({ sources: [{ path, text: mutated.text }], testPaths: [testPath] });
  await trials.survey();
  const fates: string[] = [];
  for (const [number, name] of mutated.mutants.entries()) fates.push(`${await trials.fateOf(number, Infinity)} ${name}`);
  expect(readFileSync(path, "utf8")).toBe(text);
  return fates;
}

test("each mutant gets its fate, also behind an endless loop", async () => {
  expect(await fatesWith("expect([0, 2, 3].map(rule)).toEqual([false, true, true])")).toEqual([
    "survived rule.ts:3:10 always false: count % 2",
    "hung rule.ts:3:21 without: count++;",
    "killed rule.ts:4:10 always true: count + 1 >= 3",
    "killed rule.ts:4:10 with >: count + 1 >= 3",
    "killed rule.ts:4:10 with -: count + 1",
    "unhit rule.ts:4:28 always true: count !== 8",
  ]);
});

test("a test that fails anyway gives no score", async () => {
  await expect(fatesWith("expect.poll(() => rule(2), { timeout: 1 }).not.toBe(true)")).rejects.toThrow(
    /"it" fails without a mutant.*not to be true/,
  );
});

test("each pattern of an area has files", () => {
  const patterns = Object.values(areas).flatMap(({ rules, tests }) => [...rules, ...tests]);
  expect(patterns.filter((pattern) => globSync(pattern).length === 0)).toEqual([]);
});

test("the tests of each area need no more of vitest than the child offers", () => {
  const offered = new Set(["describe", "expect", "onTestFinished", "test", "vi"]);
  const namesIn = (path: string) => /import \{ (.*) \} from "vitest"/.exec(readFileSync(path, "utf8"))?.[1]?.split(", ") ?? [];
  const paths = globSync(Object.values(areas).flatMap(({ tests }) => tests));
  expect(paths.filter((path) => namesIn(path).some((name) => !offered.has(name)))).toEqual([]);
});
