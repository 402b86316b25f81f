/** System tests on a real directory: where they run, how their C programs are built, how their results are judged. */
export { buildC } from "./c-program.ts";
export { groupCases, listCases, parseResult, runCases } from "./case-runner.ts";
export type { CaseResult } from "./case-runner.ts";
export { judge } from "./known-gaps.ts";
export type { Verdict } from "./known-gaps.ts";
export { openReferenceDirectory, openTestDirectory } from "./test-directory.ts";
export type { TestDirectory } from "./test-directory.ts";
export { missingPrograms, Workplace } from "./workplace.ts";
