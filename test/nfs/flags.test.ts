/** The flags that users of DittoFS bring along. Needs root. */
import { writeFileSync } from "node:fs";
import { freePort } from "@cfs/testkit";
import { expect, test } from "vitest";
import { whySkipped } from "../settings.ts";
import { RawClient } from "./raw-client.ts";
import { Site } from "./site.ts";

const isSkipped = whySkipped("NFS") !== null;

test.skipIf(isSkipped)("--content-path keeps its files, and --max-connections closes an idle connection", async () => {
  await using site = new Site();
  const port = await freePort();
  const flags = ["--content-path", `${site.base}/store`, "--max-connections", "2", "--squash", "None", "--listen", `127.0.0.1:${port}`];
  const gateway = await site.start(["gateway", "nfs", ...flags], port);
  using first = await RawClient.connect(gateway);
  const file = await first.create(await first.mount("/export"), "file");
  await first.write(file, 0, "kept", 2);
  using idle = await RawClient.connect(gateway);
  using third = await RawClient.connect(gateway);
  expect([await third.read(file), await first.read(file)]).toEqual(["kept", "kept"]);
  await expect.poll(() => gateway.log).toContain("because there are too many");
  await expect(idle.read(file)).rejects.toThrow(/clos|EPIPE|RESET|ended/i);

  await gateway.crash();
  using again = await RawClient.connect(gateway);
  expect(await again.read(await again.lookup(await again.mount("/export"), "file"))).toBe("kept");
  expect(await gateway.stop()).toBe(0);
});

test.skipIf(isSkipped)("the top of a share has the owner and the mode that a file of DittoFS gives it", async () => {
  await using site = new Site();
  const [port, file] = [await freePort(), `${site.base}/dittofs.yaml`];
  const stores = "{stores: {ram: {type: memory}}}";
  const users = "identity_mapping: {map_all_to_anonymous: true, anonymous_uid: 12, anonymous_gid: 12}";
  const share = (uid: number): string =>
    `- {name: /of${uid}, metadata_store: ram, ${users}, root_directory_attributes: {mode: 0755, uid: ${uid}}}`;
  writeFileSync(file, [`metadata: ${stores}`, `content: ${stores}`, "shares:", share(12), share(13)].join("\n"));
  const gateway = await site.start(["gateway", "nfs", "--config", file, "--listen", `127.0.0.1:${port}`], port);
  using client = await RawClient.connect(gateway);
  await client.create(await client.mount("/of12"), "file");
  await expect(client.create(await client.mount("/of13"), "file")).rejects.toThrow(/ACCES/);
  expect(await gateway.stop()).toBe(0);
});

test.skipIf(isSkipped)("--stop-timeout ends a gateway whose server does not answer", async () => {
  await using site = new Site();
  const [server, port] = [await site.server(), await freePort()];
  const flags = ["--server", `127.0.0.1:${server.port}`, "--squash", "none", "--stop-timeout", "1s", "--listen", `127.0.0.1:${port}`];
  const gateway = await site.start(["gateway", "nfs", ...flags], port);
  using client = await RawClient.connect(gateway);
  const file = await client.create(await client.mount("/cfs"), "file");
  await client.write(file, 0, "first", 2);
  process.kill(server.pid, "SIGSTOP");
  await client.write(file, 0, "unstable");
  expect(await gateway.stop()).toBe(1);
  expect(gateway.log).toContain("it did not answer for 1 s");
});
