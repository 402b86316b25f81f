/** The rules that `pnpm mutate` changes, and the tests that must notice it. */

/** Patterns of files, from the root of the repository. */
export interface Area {
  readonly rules: readonly string[];
  readonly tests: readonly string[];
}

const namespace = "packages/namespace/src";
const features = "packages/engine/src/features";
const olderRules = `${namespace}/older-rules.test.ts`;

/** Formats are no rules, and have round trips of their own. */
export const noRules: readonly string[] = ["**/*.test.ts", "**/*-format.ts"];

export const areas: Readonly<Record<string, Area>> = {
  snapshots: {
    rules: [`${namespace}/snapshots/*.ts`, `${features}/snapshots/{schedule-plan,trimmer}.ts`],
    tests: [
      olderRules,
      `{${namespace},${features}}/{snapshots,keep}/*.test.ts`,
      `${namespace}/{content.prop,check/check-versions,dedupe/*}.test.ts`,
    ],
  },
  quotas: {
    rules: [`${namespace}/quotas/*.ts`, `${features}/quotas/quota-{ledger,credits}.ts`],
    // The engine's quotas.test.ts shares one engine, which would keep the damage of a mutant.
    tests: [
      olderRules,
      `${namespace}/{quotas,trees}/*.test.ts`,
      `${features}/{quotas,trees}/!(quotas).test.ts`,
      "packages/testkit/src/vfs/quotas.test.ts",
    ],
  },
  retention: {
    rules: [`${namespace}/keep/*.ts`],
    tests: [olderRules, `${namespace}/effects.test.ts`, `{${namespace},${features}}/{keep,drafts}/*.test.ts`],
  },
  trash: {
    rules: [`${namespace}/trash/*.ts`, `${features}/trash/trash-purger.ts`],
    tests: [olderRules, `{${namespace},${features}}/{trash,drafts}/*.test.ts`],
  },
  dedupe: {
    rules: [`${namespace}/dedupe/*.ts`, `${features}/dedupe/chunk-finder.ts`],
    tests: [olderRules, `{${namespace},${features}}/dedupe/*.test.ts`, "packages/testkit/src/sim/mount/dedupe.test.ts"],
  },
  sites: {
    rules: ["packages/sites/src/replica/{merge*,nodes,decisions}.ts"],
    tests: ["packages/sites/src/replica/*.test.ts"],
  },
};
