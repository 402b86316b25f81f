/** A full cluster, a gateway that hangs, and an S3 server that is away. The first needs root. */
import { randomBytes } from "node:crypto";
import { Cluster } from "@cfs/testkit";
import type { NodeCluster } from "@cfs/testkit";
import { command, commandFlag, TestClient } from "@cfs/volumes/nbd/testing";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { MiB, Site } from "./site.ts";

const enospc = 28;

test.skipIf(whySkipped("volumes in a full cluster") !== null)(
  "a full cluster gives ENOSPC, and the volume works when space is free",
  async () => {
    await using cluster = await Cluster.start({ drives: 2, driveKind: "tmpfs", driveBytes: 300 * MiB });
    await using site = await Site.open("memory");
    site.store = ["--server", cluster.address];
    await site.start();
    const data = randomBytes(MiB);
    await site.api("create", { name: "old", sizeBytes: 64 * MiB });
    {
      await using old = await TestClient.open(site.port, "old");
      for (let at = 0; at < 64 * MiB; at += MiB) await old.request(command.write, at, randomBytes(MiB));
    }
    await using client = await TestClient.open(site.port, await site.attached("db", 4096 * MiB));
    let at = 0;
    for (const piece of [data, data.subarray(0, 4096)]) {
      let errno = 0;
      while ((errno = await client.request(command.write, at, piece)) === 0) at += piece.length;
      expect(errno).toBe(enospc);
    }
    // The server can reject the last writes after the gateway has answered them.
    expect([0, enospc]).toContain(await client.request(command.flush, 0, 0));
    expect(await client.request(command.trim, MiB, MiB)).toBe(0);
    expect((await client.read(at - 4096, 4096)).some((byte) => byte !== 0)).toBe(true);
    await site.qemuIo("old", "read 0 4k");
    await site.volume("delete", "old");
    await expect.poll(() => client.request(command.write, at, data, commandFlag.fua), { timeout: 120_000 }).toBe(0);
    expect([data.equals(await client.read(0, MiB)), data.equals(await client.read(at, MiB))]).toEqual([true, true]);
  },
);

test("a gateway that hangs is fenced, and changes nothing when it goes on", async () => {
  await using site = await Site.open("cluster");
  await site.start();
  const { gateway: hanging, port } = site;
  const name = await site.attached("db", MiB);
  await using old = await TestClient.open(port, name);
  await site.start();
  await old.request(command.write, 0, Buffer.alloc(MiB, 1), commandFlag.fua);
  hanging?.kill("SIGSTOP");
  const late = old.request(command.write, 0, Buffer.alloc(8192, 9), commandFlag.fua);
  await site.volume("detach", "db", "--force");
  await site.qemuIo(await site.volume("attach", "db"), "write -P 2 0 4k");
  hanging?.kill("SIGCONT");
  expect(await late).not.toBe(0);
  await expect(TestClient.open(port, name)).rejects.toThrow("was detached");
  await site.qemuIo("db/ro", "read -P 2 0 4k", "read -P 1 4k 4k");
});

test("a client notices nothing when the cluster suspends the session of its gateway", async () => {
  await using site = await Site.open("cluster");
  await site.start();
  await using client = await TestClient.open(site.port, await site.attached("db", MiB));
  const { cluster, gateway } = site as Site & { cluster: NodeCluster };
  const node = await cluster.serving();
  const data = randomBytes(8192);
  await client.request(command.write, 0, randomBytes(8192), commandFlag.fua);
  await using reader = await TestClient.open(site.port, "db/ro");
  await node.end("SIGKILL");
  const reading = reader.read(0, 8192);
  const writing = client.request(command.write, 0, data);
  await expect.poll(() => site.log, { timeout: 60_000 }).toContain("longer than the lease");
  gateway?.kill("SIGSTOP");
  await cluster.restart(node);
  await site.volume("snapshot", "db@s");
  gateway?.kill("SIGCONT");
  expect([await writing, await client.request(command.flush, 0, 0)]).toEqual([0, 0]);
  expect(await reading).toHaveLength(8192);
  expect(site.log).toContain("the server had suspended this session");
  expect(data.equals(await client.read(0, 8192))).toBe(true);
  await expect.poll(() => site.api("describe", { name: "db" }), { timeout: 60_000 }).toMatchObject({ isWriterConnected: true });
  expect(await site.stop("SIGTERM")).toBe(0);
});

test("without S3 a gateway takes writes, and says at its end where they are", async () => {
  await using site = await Site.open("s3");
  await site.start();
  await site.s3?.kill();
  await site.qemuIo(await site.attached("db", MiB), "write -P 5 0 1M");
  expect(await site.stop("SIGTERM")).toBe(1);
  expect(site.log).toMatch(/1.00 MiB of changes are not in S3 yet: s3:.* does not answer.*\n {2}keep /);
  await site.s3?.restart();
  await site.start();
  await site.qemuIo("db/ro", "read -P 5 0 1M");
});
