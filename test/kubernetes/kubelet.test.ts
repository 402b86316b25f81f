/**
 * Needs root, FUSE, containerd and Go. The steps of docs/operating/kubernetes.md with a real
 * kubelet, the image of `npm run package` and the standard sidecars. Each test builds on the last.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { ownVersion } from "@cfs/core";
import { run, scriptArguments } from "@cfs/testkit";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { Attacher } from "./src/kube-attacher.ts";
import { KubeBed, whyNoKubernetes } from "./src/kube-bed.ts";
import { programImage } from "./src/kube-images.ts";
import { claim, localVolume, pod, snapshot } from "./src/kube-objects.ts";
import { buildSidecars } from "./src/kube-sidecars.ts";

const root = join(import.meta.dirname, "../..");
const image = `localhost/cfs:${ownVersion()}`;
const writers = ["one", "two"];
/** It ends at the first error. */
const counting = "exec 3>>/data/$HOSTNAME; n=0; while echo $n >&3 && sync /data/$HOSTNAME; do n=$((n + 1)); sleep 0.5; done";
/** The same with one block for each number. */
const countingBlocks = `n=0; while printf '%-4095s\\n' $n | dd of=/disk bs=4096 seek=$n iflag=fullblock oflag=direct conv=fsync status=none
  do n=$((n + 1)); sleep 0.5; done`;
const asBlock = { volumeMode: "Block", accessModes: ["ReadWriteOnce"] };
const driverValues = [
  ...["provisioner", "resizer", "snapshotter"].map((name) => `sidecars.${name}.image=localhost/csi-${name}:1`),
  "sidecars.registrar.image=localhost/csi-node-driver-registrar:1",
  // It only waits, and kube-attacher.ts makes its calls.
  "sidecars.attacher.image=localhost/pause:1",
];
const values = [
  "servers.drives.storageClassName=local",
  "servers.antiAffinity=preferred",
  "servers.resources.requests.cpu=100m",
  "servers.extraArgs={--shards=4,--no-index}",
  ...driverValues.map((value) => `driver.${value}`),
].map((value) => `--set=${value}`);
/** Of the node itself, where the server outside of Kubernetes listens. */
const nodeAddress = "10.244.0.1";

const patiently = { interval: 1_000, timeout: 300_000 };

let bed: KubeBed;
let attacher: Attacher | undefined;

const helm = (verb: string, ...more: string[]) => bed.must("helm", verb, "cfs", join(root, "deploy/helm/cfs"), ...values, ...more);
const waitFor = (what: string, ...objects: string[]) => bed.kubectl("wait", `--for=${what}`, "--timeout=300s", ...objects);
const shell = (name: string, script: string) => bed.kubectl("exec", name, "--", "sh", "-c", script);
const failure = async (name: string, script: string) => (await bed.run("kubectl", "exec", name, "--", "sh", "-c", script)).stderr;

const cfs = (...words: string[]) => bed.must(join(root, "cfs"), ...words);
const selectorOf = (part: string) => `--selector=app.kubernetes.io/component=${part}`;

async function rolledOut(): Promise<void> {
  await bed.kubectl("rollout", "status", "statefulsets,deployments,daemonsets", "--timeout=380s");
}

async function uninstall(release: string): Promise<void> {
  await bed.until("all volumes are detached", async () => (await bed.kubectl("get", "volumeattachments", "--output=name")) === "");
  await bed.must("helm", "uninstall", release);
  await bed.until("all pods are gone", async () => (await bed.kubectl("get", "pods", "--output=name")) === "");
}

/** The id of the container of cfs in a pod of the driver. */
async function containerOf(part: string): Promise<string> {
  const id = await bed.kubectl("get", "pods", selectorOf(part), '--output=jsonpath={..containerStatuses[?(@.name=="cfs")].containerID}');
  return id.replace("containerd://", "");
}

async function startPod(name: string, options: Omit<Parameters<typeof pod>[1], "image">): Promise<void> {
  await bed.apply(pod(name, { image, ...options }));
  await waitFor("condition=Ready", `pod/${name}`);
}

/** How far a writer has counted, as a reader sees it. No number may be missing. */
async function countOf(writer: string, reader: string): Promise<number> {
  const script = writer === "raw" ? "dd if=/disk bs=8M count=1 iflag=direct | tr -d ' \\0'" : `cat /data/${writer}`;
  const numbers = (await shell(reader, script)).split("\n").slice(0, -1);
  expect(numbers).toEqual(numbers.map((_, at) => String(at)));
  return numbers.length;
}

async function writersGoOn(): Promise<void> {
  for (const [writer, reader] of [writers, writers.toReversed(), ["raw", "raw"]] as [string, string][]) {
    const before = await countOf(writer, reader);
    await bed.until(`${writer} goes on`, async () => (await countOf(writer, reader)) > before + 1);
  }
}

const isSkipped = whyNoKubernetes() !== null;

beforeAll(async () => {
  if (isSkipped) return;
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
  attacher = await Attacher.start(bed);
}, 1_700_000);

afterAll(async () => {
  await attacher?.close();
  await bed?.close();
});

describe.skipIf(isSkipped)("the chart cfs-csi, with a server outside", { timeout: 900_000 }, () => {
  const [chart, lost] = [join(root, "deploy/helm/cfs-csi"), "node.kubernetes.io/out-of-service"];
  const volumeOf = (name: string) => bed.kubectl("get", `pvc/${name}`, "--output=jsonpath={.spec.volumeName}");

  test("the commands that Helm prints are enough for a pod to write", async () => {
    const flags = ["--data=/var/lib/outside", "--listen=0.0.0.0:9400", `--advertise=${nodeAddress}:9400`, "--shards=2", "--no-index"];
    await bed.must("mkdir", "/var/lib/outside");
    await bed.startDaemon(join(root, "cfs"), "server", "init", ...flags);
    await bed.until("the server runs", () => readFileSync(bed.pathOf("/var/log/cfs.log"), "utf8").includes("cfs serves on"));
    const [authority] = /(?<=CFS_AUTHORITY=)\w+/.exec(await cfs("admin", "authority", "list")) ?? [];
    const own = [...driverValues, `server=${nodeAddress}:9400`, `authority=${authority}`, "controller.tolerations[0].operator=Exists"];
    const notes = await bed.must("helm", "install", "cfs-csi", chart, ...own.map((value) => `--set=${value}`));
    // A person is slower than the pods.
    await waitFor("jsonpath={.status.containerStatuses[?(@.name=='cfs')].lastState.terminated}", "pods", selectorOf("controller"));
    const commands = notes.match(/(?<=^ {5})\S.*/gm) ?? [];
    await bed.must("bash", "-ec", `PATH=$0:$PATH; cd; ${commands.join("\n")}`, root);
    await rolledOut();
    await bed.apply(claim("single", "100Mi", { accessModes: ["ReadWriteOnce"] }), claim("other", "100Mi"));
    const script = "exec 3>>/data/file; trap 'echo late >&3' TERM; sleep infinity & wait";
    await Promise.all([startPod("first", { claimName: "single", script }), startPod("neighbour", { claimName: "other" })]);
    await shell("first", "echo early >>/data/file && sync /data/file");
    expect(await cfs("admin", "client", "list")).toContain("node1");
    expect(await bed.kubectl("get", "volumeattachments", "--output=jsonpath={..attached}")).toBe("true true");
  });

  test("a detach waits for a node that is cut off, and then ends its session", async () => {
    const pid = readFileSync(
      bed.pathOf(`/run/containerd/io.containerd.runtime.v2.task/k8s.io/${await containerOf("node")}/init.pid`),
      "utf8",
    );
    // The probes of the kubelet come from the same address, but from another port.
    const cutOff = (verb: string) => bed.must("nsenter", "--target", pid, "--net", "ip", "rule", verb, "dport", "9400", "blackhole");
    const attachment = `--output=jsonpath={.items[?(@.spec.source.persistentVolumeName=="${await volumeOf("single")}")].status}`;
    await cutOff("add");
    await expect.poll(() => cfs("admin", "client", "list"), patiently).toMatch(/node1.*(suspended|away)/);
    // What an administrator does about a lost node. The pod stays in its last write meanwhile.
    await bed.kubectl("delete", "pod/first", "--force");
    await bed.kubectl("taint", "node", "node1", `${lost}=nodeshutdown:NoSchedule`);
    await expect.poll(() => bed.kubectl("get", "volumeattachments", attachment), patiently).toMatch(/UNAVAILABLE.*node1 is silent/);
    await bed.must("helm", "upgrade", "cfs-csi", chart, "--reuse-values", "--set=controller.fenceAfter=1s");
    await expect.poll(() => bed.kubectl("get", "volumeattachments", attachment), patiently).toBe("");
    expect(await cfs("admin", "client", "list")).not.toContain("node1");
    await cutOff("delete");
    await bed.kubectl("taint", "node", "node1", `${lost}-`);
    await startPod("second", { claimName: "single" });
    expect(await shell("second", "echo next >>/data/file && sync /data/file && cat /data/file")).toBe("early\nnext\n");
    expect(await failure("neighbour", "touch /data/file")).toMatch(/cannot touch/);
  });

  test("the driver leaves the node to that of another cluster", async () => {
    const volumes = [`pv/${await volumeOf("single")}`, `pv/${await volumeOf("other")}`];
    await bed.kubectl("delete", "pod/second", "pod/neighbour", "pvc/single", "pvc/other");
    await waitFor("delete", ...volumes);
    await uninstall("cfs-csi");
    expect(await bed.must("findmnt", "--raw")).not.toContain("/plugins/cfs.csi/node");
  });
});

describe.skipIf(isSkipped)("the chart cfs", { timeout: 900_000 }, () => {
  test("one command gives servers and a class, two pods write to one volume, and a third to a device", async () => {
    await helm("install");
    await rolledOut();
    await bed.apply(claim("data", "100Mi"), claim("raw", "16Mi", asBlock));
    const starts = writers.map((name) => startPod(name, { claimName: "data", script: counting }));
    await Promise.all([...starts, startPod("raw", { claimName: "raw", script: countingBlocks, isBlock: true })]);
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

  test("so does a block volume", async () => {
    await bed.apply(snapshot("tuesday", "raw"));
    await waitFor("jsonpath={.status.readyToUse}=true", "volumesnapshot/tuesday");
    await bed.kubectl("patch", "pvc/raw", "--patch", '{"spec": {"resources": {"requests": {"storage": "32Mi"}}}}');
    await waitFor("jsonpath={.status.capacity.storage}=32Mi", "pvc/raw");
    expect(await shell("raw", "wc -c </disk")).toBe(`${32 << 20}\n`);
    await shell("raw", "echo end | dd of=/disk bs=1M seek=31 conv=fsync");
  });

  test("writers see no error when the pods of the driver are killed", async () => {
    for (const part of ["node", "keeper", "node"]) {
      await bed.must("ctr", "--namespace", "k8s.io", "tasks", "kill", "--all", "--signal", "KILL", await containerOf(part));
      await bed.kubectl("delete", "pods", selectorOf(part));
      await rolledOut();
      await writersGoOn();
    }
    expect(await bed.kubectl("get", "pods", ...writers, "raw", "--output=jsonpath={..phase}")).toBe("Running Running Running");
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

  test("the snapshots are restored, and the volume is cloned", async () => {
    const fromSnapshot = { apiGroup: "snapshot.storage.k8s.io", kind: "VolumeSnapshot", name: "monday" };
    await bed.apply(
      claim("restored", "100Mi", { dataSource: fromSnapshot }),
      claim("cloned", "200Mi", { dataSource: { kind: "PersistentVolumeClaim", name: "data" } }),
      claim("image", "16Mi", { ...asBlock, dataSource: { ...fromSnapshot, name: "tuesday" } }),
    );
    await Promise.all(["restored", "cloned", "image"].map((name) => startPod(name, { claimName: name, isBlock: name === "image" })));
    expect(await shell("image", "wc -c </disk")).toBe(`${16 << 20}\n`);
    const [then, now] = [await countOf("raw", "image"), await countOf("raw", "raw")];
    expect([then > 0, then < now]).toEqual([true, true]);
    expect([await shell("restored", "cat /data/note"), await shell("cloned", "cat /data/note")]).toEqual(["old\n", "new\n"]);
    expect(await countOf("one", "restored")).toBeGreaterThan(0);
    const volume = await bed.kubectl("get", "pvc/cloned", "--output=jsonpath={.spec.volumeName}");
    await bed.kubectl("delete", "pod/cloned", "pvc/cloned");
    await waitFor("delete", `pv/${volume}`);
  });

  test("helm uninstall deletes no data", async () => {
    const [count, blockCount] = [await countOf("one", "two"), await countOf("raw", "raw")];
    await bed.kubectl("delete", "pods", ...writers, "part", "restored", "raw", "image");
    await uninstall("cfs");
    expect(await bed.must("losetup", "--list")).not.toContain("/var/lib/kubelet/");
    await helm("install");
    await rolledOut();
    await Promise.all([startPod("later", { claimName: "data" }), startPod("raw", { claimName: "raw", isBlock: true })]);
    expect(await countOf("raw", "raw")).toBeGreaterThanOrEqual(blockCount);
    expect(await shell("raw", "dd if=/disk bs=1M skip=31 | head -n 1")).toBe("end\n");
    expect(await countOf("one", "later")).toBeGreaterThanOrEqual(count);
    await bed.kubectl("exec", "cfs-0", "--", "cfs", "fsck");
  });
});
