/**
 * Needs root, FUSE, containerd and Go. The steps of docs/operating/kubernetes.md with a real
 * kubelet, the image of `npm run package` and the standard sidecars. Each test builds on the last.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { ownVersion } from "@cfs/core";
import { run, scriptArguments } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { KubeBed, whyNoKubernetes } from "./src/kube-bed.ts";
import { programImage } from "./src/kube-images.ts";
import { claim, localVolume, pod, snapshot } from "./src/kube-objects.ts";
import { buildSidecars } from "./src/kube-sidecars.ts";

const root = join(import.meta.dirname, "../..");
const image = `localhost/cfs:${ownVersion()}`;
const writers = ["one", "two"];
/** It ends at the first error. */
const counting = "exec 3>>/data/$HOSTNAME; n=0; while echo $n >&3 && sync /data/$HOSTNAME; do n=$((n + 1)); sleep 0.5; done";
const values = [
  "servers.drives.storageClassName=local",
  "servers.antiAffinity=preferred",
  "servers.resources.requests.cpu=100m",
  "servers.extraArgs={--shards=4,--no-index}",
  // Its module cannot be had here.
  "driver.sidecars.attacher.enabled=false",
  ...["provisioner", "resizer", "snapshotter"].map((name) => `driver.sidecars.${name}.image=localhost/csi-${name}:1`),
  "driver.sidecars.registrar.image=localhost/csi-node-driver-registrar:1",
].flatMap((value) => ["--set", value]);

const patiently = { interval: 1_000, timeout: 300_000 };

let bed: KubeBed;

const helm = (verb: string, ...more: string[]) => bed.must("helm", verb, "cfs", join(root, "deploy/helm/cfs"), ...values, ...more);
const waitFor = (what: string, ...objects: string[]) => bed.kubectl("wait", `--for=${what}`, "--timeout=300s", ...objects);
const shell = (name: string, script: string) => bed.kubectl("exec", name, "--", "sh", "-c", script);
const failure = async (name: string, script: string) => (await bed.run("kubectl", "exec", name, "--", "sh", "-c", script)).stderr;

async function rolledOut(): Promise<void> {
  for (const object of ["statefulset/cfs", "deployment/cfs-csi-controller", "daemonset/cfs-csi-node", "daemonset/cfs-csi-keeper"])
    await bed.kubectl("rollout", "status", object, "--timeout=380s");
}

async function startPod(name: string, options: Omit<Parameters<typeof pod>[1], "image">): Promise<void> {
  await bed.apply(pod(name, { image, ...options }));
  await waitFor("condition=Ready", `pod/${name}`);
}

/** How far a writer has counted, as another pod sees it. No number may be missing. */
async function countOf(writer: string, reader: string): Promise<number> {
  const numbers = (await shell(reader, `cat /data/${writer}`)).split("\n").slice(0, -1);
  expect(numbers).toEqual(numbers.map((_, at) => String(at)));
  return numbers.length;
}

async function writersGoOn(): Promise<void> {
  for (const [writer, reader] of [writers, writers.toReversed()] as [string, string][]) {
    const before = await countOf(writer, reader);
    await bed.until(`${writer} goes on`, async () => (await countOf(writer, reader)) > before + 1);
  }
}

describe.skipIf(whyNoKubernetes() !== null)("in Kubernetes", { timeout: 900_000 }, () => {
  beforeAll(async () => {
    const { programs, definitions } = await buildSidecars();
    bed = await KubeBed.start();
    const words = scriptArguments(join(root, "scripts/package.ts"), ["image", "--fast", "--out", bed.base]);
    const { code, stderr } = await run(process.execPath, words, { timeoutMs: 900_000 });
    if (code !== 0) throw new Error(`the image was not built: ${stderr}`);
    await bed.importImage(join(bed.base, `cfs-${ownVersion()}-image.tar`));
    for (const name of readdirSync(programs).filter((one) => one.startsWith("csi-")))
      await bed.importImage(programImage(bed.base, `localhost/${name}:1`, join(programs, name)));
    await bed.kubectl("apply", "--kustomize", definitions);
    await waitFor("condition=Established", "crd", "--all");
    await bed.startDaemon(join(programs, "snapshot-controller"), "--kubeconfig", join(bed.base, "kubeconfig"));
    await bed.apply(...["a", "b", "c"].map(localVolume));
  }, 1_700_000);
  afterAll(() => bed?.close());

  test("one command gives servers and a class, and two pods write to one volume", async () => {
    await helm("install");
    await rolledOut();
    await bed.apply(claim("data", "100Mi"));
    for (const name of writers) await startPod(name, { claimName: "data", script: counting });
    await writersGoOn();
    expect(await shell("one", "stat -c %g /data/two; df --output=size -BM /data")).toMatch(/^2000\n.*\n *100M\n$/);
  });

  test("a pod gets a part of a volume, and read only", async () => {
    await shell("one", "mkdir /data/part && echo inside >/data/part/file");
    await startPod("part", { claimName: "data", mount: { subPath: "part", readOnly: true } });
    expect(await shell("part", "ls /data; cat /data/file")).toBe("file\ninside\n");
    expect(await failure("part", "touch /data/new")).toContain("Read-only file system");
  });

  test("a wrong parameter is explained at the claim", async () => {
    const metadata = { name: "wrong" };
    await bed.apply(
      { apiVersion: "storage.k8s.io/v1", kind: "StorageClass", metadata, provisioner: "cfs.csi", parameters: { trash: "soon" } },
      claim("wrong", "1Gi", { storageClassName: "wrong" }),
    );
    await expect.poll(() => bed.kubectl("describe", "pvc/wrong"), patiently).toMatch(/InvalidArgument.*trash.*soon/);
    await bed.kubectl("delete", "pvc/wrong");
  });

  test("a snapshot is taken, and the volume grows in use", async () => {
    await shell("one", "echo old >/data/note");
    await bed.apply(snapshot("monday", "data"));
    await waitFor("jsonpath={.status.readyToUse}=true", "volumesnapshot/monday");
    await shell("one", "echo new >/data/note");
    await bed.kubectl("patch", "pvc/data", "--patch", '{"spec": {"resources": {"requests": {"storage": "200Mi"}}}}');
    await waitFor("jsonpath={.status.capacity.storage}=200Mi", "pvc/data");
    await expect.poll(() => shell("two", "df --output=size -BM /data"), patiently).toContain("200M");
    const statistics = () => bed.kubectl("get", "--raw", "/api/v1/nodes/node1/proxy/stats/summary");
    await expect.poll(statistics, patiently).toContain(`"capacityBytes": ${200 << 20}`);
  });

  test("writers see no error when the pods of the driver are killed", async () => {
    for (const part of ["node", "keeper", "node"]) {
      const selector = `--selector=app.kubernetes.io/component=${part}`;
      const id = await bed.kubectl("get", "pods", selector, '--output=jsonpath={..containerStatuses[?(@.name=="cfs")].containerID}');
      await bed.must("ctr", "--namespace", "k8s.io", "tasks", "kill", "--all", "--signal", "KILL", id.replace("containerd://", ""));
      await bed.kubectl("delete", "pods", selector);
      await rolledOut();
      await writersGoOn();
    }
    expect(await bed.kubectl("get", "pods", ...writers, "--output=jsonpath={..phase}")).toBe("Running Running");
  });

  test("nor in an upgrade, which also gives each server another address", async () => {
    const addresses = () => bed.kubectl("get", "pods", "cfs-0", "cfs-1", "cfs-2", "--output=jsonpath={..podIP}");
    const before = (await addresses()).split(" ");
    await bed.must("ctr", "--namespace", "k8s.io", "images", "tag", image, "localhost/cfs:next");
    await helm("upgrade", "--set", "global.image.tag=next");
    await rolledOut();
    await writersGoOn();
    expect((await addresses()).split(" ").filter((address) => before.includes(address))).toEqual([]);
  });

  test("the snapshot is restored, and the volume is cloned", async () => {
    const fromSnapshot = { apiGroup: "snapshot.storage.k8s.io", kind: "VolumeSnapshot", name: "monday" };
    await bed.apply(
      claim("restored", "100Mi", { dataSource: fromSnapshot }),
      claim("cloned", "200Mi", { dataSource: { kind: "PersistentVolumeClaim", name: "data" } }),
    );
    for (const name of ["restored", "cloned"]) await startPod(name, { claimName: name });
    expect([await shell("restored", "cat /data/note"), await shell("cloned", "cat /data/note")]).toEqual(["old\n", "new\n"]);
    expect(await countOf("one", "restored")).toBeGreaterThan(0);
    const volume = await bed.kubectl("get", "pvc/cloned", "--output=jsonpath={.spec.volumeName}");
    await bed.kubectl("delete", "pod/cloned", "pvc/cloned");
    await waitFor("delete", `pv/${volume}`);
  });

  test("helm uninstall deletes no data", async () => {
    const count = await countOf("one", "two");
    await bed.kubectl("delete", "pods", ...writers, "part", "restored");
    await bed.must("helm", "uninstall", "cfs");
    await bed.until("all pods are gone", async () => (await bed.kubectl("get", "pods", "--output=name")) === "");
    await helm("install");
    await rolledOut();
    await startPod("later", { claimName: "data" });
    expect(await countOf("one", "later")).toBeGreaterThanOrEqual(count);
    await bed.kubectl("exec", "cfs-0", "--", "cfs", "fsck");
  });
});
