import { expect, test } from "vitest";
import { parseDrive, parseDriveOrSerial } from "./drive-word.ts";

test("a relative directory becomes absolute, and an id or a serial number stays", () => {
  const here = process.cwd();
  expect(["d/1", "d1", "/d/1/", "3f2a", "3F2A91BC", ""].map(parseDrive)).toEqual([
    `${here}/d/1`,
    `${here}/d1`,
    "/d/1",
    "3f2a",
    "3f2a91bc",
    "",
  ]);
  expect(["d/1", "ZL2K8Q4M"].map(parseDriveOrSerial)).toEqual([`${here}/d/1`, "ZL2K8Q4M"]);
});
