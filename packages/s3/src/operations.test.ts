/** The manual lists exactly the operations that the gateway serves. */
import { readFileSync } from "node:fs";
import { silentLogger, systemClock, systemRandom } from "@cfs/core";
import { expect, test } from "vitest";
import { s3Service } from "./operations.ts";

test("the table of operations in the manual is complete", async () => {
  const page = readFileSync(new URL("../../../docs/operating/s3-operations.md", import.meta.url), "utf8");
  const table = page.split(/^## /m).find((section) => section.startsWith("Operations\n")) ?? "";
  const listed = table.split("\n").flatMap((row) => row.split("|")[1]?.match(/(?<=`)\w+(?=`)/g) ?? []);
  const service = s3Service({ clock: systemClock(), random: systemRandom(), logger: silentLogger, region: "us-east-1" });
  await service.close();
  // The server turns a form into a PutObject.
  expect(listed.toSorted()).toEqual(["PostObject", ...service.operations.map(({ name }) => name)].toSorted());
});
