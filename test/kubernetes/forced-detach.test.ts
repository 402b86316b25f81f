/** Needs root and FUSE. Kubernetes moves a volume away from a node whose kubelet alone is dead. */
import { readFile, writeFile } from "node:fs/promises";
import { hostname } from "node:os";
import { join } from "node:path";
import { Cluster, whyNoMounts } from "@cfs/testkit";
import { expect, test } from "vitest";
import { capability, TestController } from "./src/controller-bed.ts";
import { NodeBed } from "./src/node-bed.ts";

const patiently = { timeout: 60_000, interval: 200 };

test.skipIf(whyNoMounts() !== null)("a volume for one node moves only when the old node cannot write", { timeout: 240_000 }, async () => {
  await using cluster = await Cluster.start({ serverFlags: ["--shards", "2", "--no-index"] });
  const [bed, csi] = [await NodeBed.start(cluster), new TestController(cluster)];
  const [node, second] = await Promise.all([bed.startNode(), cluster.mount({ name: "second/node/mnt" }), bed.startKeeper(), csi.start()]);
  const volumeId = await csi.create("single");
  // As the kubelet names ReadWriteOnce.
  const single = { volumeId, volumeCapability: capability("mount", "SINGLE_NODE_MULTI_WRITER") };
  const at = (name: string): string => join(bed.kubelet, name);
  const publish = (name: string, more = {}) => bed.call("nodePublishVolume", { ...single, targetPath: at(name), ...more });
  const unpublish = (name: string) => bed.call("nodeUnpublishVolume", { volumeId, targetPath: at(name) });
  const move = () =>
    Promise.all([
      csi.call("controllerUnpublishVolume", { volumeId, nodeId: "node-1" }).then(() => "detached", String),
      csi.call("controllerPublishVolume", { ...single, nodeId: hostname() }).then(() => "attached", String),
    ]);
  const refusal: unknown = expect.stringMatching(/FAILED_PRECONDITION: the node node-1 still has the volume.*client evict/);

  await Promise.all([publish("one"), publish("two")]);
  await unpublish("one");
  expect(await move()).toEqual([refusal, refusal]);
  await csi.call("controllerPublishVolume", { ...single, nodeId: "node-1" });

  // The next pod of the driver removes the mark that this one could not.
  await writeFile(at("two/file"), "last", { flush: true });
  process.kill(cluster.serverPid, "SIGSTOP");
  await unpublish("two")
    .then(() => node.signal("SIGKILL"))
    .finally(() => process.kill(cluster.serverPid, "SIGCONT"));
  await bed.startNode();
  await expect.poll(move, patiently).toEqual(["detached", "attached"]);

  await publish("shared", { volumeCapability: capability("mount", "MULTI_NODE_MULTI_WRITER") });
  expect(await move()).toEqual(["detached", "attached"]);

  await publish("one");
  expect(await move()).toEqual([refusal, refusal]);
  for (const client of await bed.sessions()) await cluster.cfsMust(["admin", "client", "evict", client, "--server", cluster.address]);
  await expect.poll(move, patiently).toEqual(["detached", "attached"]);
  await expect(writeFile(at("one/file"), "late", { flush: true })).rejects.toMatchObject({ code: "EIO" });
  expect(await readFile(join(second.path, volumeId, "file"), "utf8")).toBe("last");
});
