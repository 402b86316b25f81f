import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { memoryUi } from "../testing.ts";
import { runVersion, type VersionReport } from "./version.ts";

test("the formats are those of the changelog's newest release", async () => {
  const changelog = readFileSync(new URL("../../../../CHANGELOG.md", import.meta.url), "utf8");
  const rows = (changelog.split("## Formats\n")[1] ?? "").split("\n").filter((line) => line.startsWith("|"));
  const documented = rows.slice(2).flatMap((row) => {
    const [newest = "", names = ""] = row.split("|").slice(-3);
    // What follows a semicolon are older versions that are still read.
    const versions = newest.split(";")[0]?.match(/\b\d+\b/g) ?? [];
    return names.split(",").map((name, index) => [name.replaceAll(/[` ]/g, ""), Number(versions[index] ?? versions[0])]);
  });
  const { ui, outText } = memoryUi({});
  ui.isJson = true;
  await runVersion(ui);
  expect((JSON.parse(outText()) as VersionReport).formats).toEqual(Object.fromEntries(documented));
});
