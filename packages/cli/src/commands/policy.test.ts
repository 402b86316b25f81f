/** What `cfs policy apply` says, with a server that gives fixed answers. */
import type { PolicyChange } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { defaultServer } from "../admin/admin-client.ts";
import type { AdminClient } from "../admin/admin-client.ts";
import type { Ui } from "../output/output.ts";
import { apply } from "./policy.ts";

async function linesOf(changes: PolicyChange[], flags: { dryRun?: true }): Promise<string[]> {
  const lines: string[] = [];
  const admin = {
    policyList: () => [{ directories: ["/a/in", "/ab"].map((path) => ({ path, settings: [{ name: "retention", value: "1y" }] })) }],
    policyPlan: () => [{ steps: [{ path: "/a", changes }] }],
    policySet: () => Promise.reject(new CfsError("UNREACHABLE", "check whether it needs a certificate")),
  };
  const ui = {
    print: (line: string) => lines.push(line),
    note: (line: string) => lines.push(line),
    paint: (_style: string, text: string) => text,
    item: (_name: string, _value: unknown, print: () => void) => print(),
    result: (_value: unknown, print: () => void) => print(),
  };
  await apply(
    admin as unknown as AdminClient,
    [{ path: "/a", set: [], unset: [] }],
    { server: defaultServer, ...flags },
    ui as unknown as Ui,
  );
  return lines;
}

test("a dry run says what a lower value deletes, and what stays", async () => {
  const changes = [
    { name: "cache.ttl", before: "1d", after: "2h" },
    { name: "cache.size", before: "2M", after: "1G" },
  ];
  expect(await linesOf(changes, { dryRun: true })).toEqual([
    "/a: cache.ttl=2h (was 1d): older files will be deleted",
    "/a: cache.size=1G (was 2M)",
    "/a/in also has retention, which the file lacks; see: cfs policy unset",
    "directories outside the file's trees keep their settings; see: cfs policy list",
    "this was a dry run, and nothing was changed",
  ]);
});

test("after a lost server, the advice is to run it again", async () => {
  await expect(linesOf([], {})).rejects.toMatchObject({
    text: "the connection to a server was lost",
    details: { next: "when it is back, run the same command again" },
  });
});
