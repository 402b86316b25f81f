import type { Node } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { expect, test } from "vitest";
import { withHeldUpgrade, withOldServers } from "./old-servers.ts";

function listOf(version: string, ...versions: string[]): () => Promise<{ nodes: Node[]; version: string }> {
  return async () => ({ version, nodes: versions.map((one, at) => ({ number: at + 1, isSelf: at === 0, version: one }) as Node) });
}

const refusal = new CfsError("NOT_SUPPORTED", "not all servers know snapshots");

test("a refusal names the servers that are behind", async () => {
  expect(await withOldServers(refusal, listOf("0.3.0", "0.3.0", "0.3.0", "0.1.0"), "0.3.0")).toMatchObject({
    code: "NOT_SUPPORTED",
    text: "not all servers know snapshots (server 3 runs cfs 0.1.0)",
  });
  const unknown = new CfsError("NOT_PERMITTED", "this certificate may not call /cfs.v1.Admin/New");
  expect(await withOldServers(unknown, listOf("0.2.0", "", ""), "0.3.0")).toMatchObject({
    text: "the server does not know /cfs.v1.Admin/New (server 1 runs cfs 0.2.0, and the release of server 2 is not known)",
  });
});

test("whoever asks an old coordinator about the hold learns how to check it", async () => {
  const unknown = new CfsError("NOT_PERMITTED", "this certificate may not call /cfs.v1.Admin/UpgradeShow");
  expect(await withOldServers(unknown, listOf("0.3.0", "0.3.0", "0.4.0"), "0.4.0")).toHaveProperty(
    "details.next",
    expect.stringContaining("this server holds upgrades"),
  );
});

test("a role is no typing error, although 0.2.0 says so", async () => {
  const unknown = new CfsError("INVALID", "unknown grant in viewer; there are admin, root and ids:FIRST-LAST");
  expect(await withOldServers(unknown, listOf("0.2.0", ""), "0.3.0")).toMatchObject({
    text: "the server runs a release without roles (server 1 runs cfs 0.2.0)",
  });
});

test("other failures stay, and so does a refusal when no server is behind or none answers", async () => {
  const other = new CfsError("NOT_FOUND", "no such snapshot");
  expect(await withOldServers(other, listOf("0.2.0", "0.2.0"), "0.3.0")).toBe(other);
  expect(await withOldServers(refusal, listOf("0.3.0", "0.3.0"), "0.3.0")).toBe(refusal);
  expect(await withOldServers(refusal, () => Promise.reject(other), "0.3.0")).toBe(refusal);
});

test("only a refusal that waits for a held upgrade suggests to finish it", async () => {
  const early = new CfsError("NOT_SUPPORTED", "a cluster cannot shrink; upgrade all servers first");
  const other = new CfsError("NOT_SUPPORTED", "this cfs knows no tenants; upgrade cfs on this machine");
  const explained = (reason: CfsError, isHeld: boolean, obstacle = ""): Promise<unknown> =>
    withHeldUpgrade(reason, async () => ({ isHeld, obstacle }));
  expect(await explained(early, true)).toHaveProperty("details.next", expect.stringMatching(/^make it final.*upgrade finish$/));
  expect(await explained(early, true, "server 2 runs cfs 0.3.0")).toHaveProperty("details.next", expect.stringMatching(/^server 2 runs/));
  expect(await explained(early, false)).toBe(early);
  expect(await explained(other, true)).toBe(other);
  expect(await withHeldUpgrade(early, () => Promise.reject(other))).toBe(early);
});
