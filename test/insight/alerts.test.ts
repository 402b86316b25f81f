/** The files of deploy/prometheus, without a cluster. Needs promtool. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "@cfs/testkit";
import { expect, test } from "vitest";

const root = join(import.meta.dirname, "../..");
const folder = join(root, "deploy/prometheus");
const textOf = (path: string): string => readFileSync(join(root, path), "utf8");
const alerts = textOf("deploy/prometheus/cfs.rules.yml")
  .split("- alert: ")
  .slice(1)
  .map((text) => ({ name: text.split("\n")[0] ?? "", link: /runbook_url: (\S+)/.exec(text)?.[1] ?? "" }));

test.for([
  ["check", "config", "--lint-fatal", "prometheus.yml"],
  ["test", "rules", "cfs.rules.test.yml"],
])("promtool %s %s", async (words) => {
  const { code, stdout, stderr } = await run("promtool", words.with(-1, join(folder, words.at(-1) ?? "")), { timeoutMs: 120_000 });
  expect(code, stdout + stderr).toBe(0);
});

test("each alert has a case that fires it, and one that does not", () => {
  const cases = textOf("deploy/prometheus/cfs.rules.test.yml");
  const isTested = (name: string): boolean => cases.includes(`{alertname="${name}",cluster="${name}"}`) && cases.includes(`"fine-${name}"`);
  expect(alerts.length).toBeGreaterThan(30);
  expect(alerts.filter(({ name }) => !isTested(name))).toEqual([]);
});

test("each alert leads to a section of the manual, and so do the links of the cures", () => {
  const exists = (link: string): boolean => {
    const [page, anchor] = link.split("#");
    const titles = textOf(`docs/operating/${page || "monitoring.md"}`).match(/(?<=^#+ ).*/gm) ?? [];
    return titles.some(
      (title) =>
        title
          .toLowerCase()
          .replaceAll(/[^\w -]/g, "")
          .replaceAll(" ", "-") === anchor,
    );
  };
  const manual = "file:///usr/share/doc/cfs/operating/";
  expect(alerts.filter(({ link }) => !link.startsWith(manual) || !exists(link.slice(manual.length)))).toEqual([]);
  expect(
    textOf("docs/operating/monitoring.md")
      .match(/(?<=\]\()[^)#]*#[^)]+/g)
      ?.filter((link) => !exists(link)),
  ).toEqual([]);
});
