/** No name that programs of a release may use disappears. Needs root, FUSE and namespaces. */
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { scriptArguments } from "@cfs/testkit";
import { expect, test } from "vitest";
import { Site } from "../nfs/site.ts";
import { whySkipped } from "../settings.ts";

const here = import.meta.dirname;
/** protoc refused this name in two enums. No server has sent or accepted the value. */
const renamed = new Map([["grpc cfs.v1.Role.ROLE_UNKNOWN = 0", "grpc cfs.v1.Role.ROLE_UNSPECIFIED = 0"]]);

test.skipIf(whySkipped("the surface") !== null)("commands, flags, keys, fields, metrics, routes, calls and exports stay", async () => {
  await using site = new Site();
  await site.isolate();
  const today = await site.must(process.execPath, ...scriptArguments(join(here, "list-surface.ts"), [join(here, "../..")]));
  const names = new Set(today.split("\n"));
  const lists = globSync("*/surface.txt", { cwd: here });
  expect(lists).toEqual(expect.arrayContaining(["6281954/surface.txt", "e887cd6e/surface.txt"]));
  for (const list of lists) {
    const promised = readFileSync(join(here, list), "utf8").split("\n");
    const lost = promised.filter((name) => !names.has(renamed.get(name) ?? name));
    expect.soft(lost, list).toEqual([]);
  }
});
