/** Needs micromamba. What Helm makes of the two charts, without a cluster. */
import { cpSync, mkdtempDisposableSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { programArguments, run } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import { beforeAll, expect, test } from "vitest";
import { parseAllDocuments } from "yaml";
import { kubernetesTools } from "./src/kube-tools.ts";

type Chart = "cfs" | "cfs-csi";

interface Container {
  readonly name: string;
  readonly image: string;
  readonly command?: readonly string[];
  readonly args?: readonly string[];
  readonly env?: readonly { readonly name: string }[];
  readonly securityContext: { readonly privileged?: boolean };
  readonly volumeMounts: readonly { readonly name: string }[];
  readonly volumeDevices?: readonly { readonly name: string }[];
}

interface Rendered {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly parameters?: object;
  readonly spec?: {
    readonly volumeClaimTemplates?: readonly Pick<Rendered, "metadata">[];
    readonly template?: {
      readonly spec: {
        readonly serviceAccountName: string;
        readonly nodeSelector: object;
        readonly containers: readonly Container[];
        readonly initContainers?: readonly Container[];
        readonly volumes: readonly { readonly name: string; readonly hostPath?: object }[];
      };
    };
  };
}

const root = join(import.meta.dirname, "../..");
const timeoutMs = 60_000;
const outside = { server: "nas.example.org:9400", authority: "ab".repeat(32) };
const gateways = { s3: { enabled: true, tlsSecret: "tls" }, nfs: { enabled: true, allow: ["10.0.0.0/8"] } };
const withDevices = (device: object = {}): object => ({ servers: { drives: { count: 2, device: { enabled: true, ...device } } } });
const apis = ["snapshot.storage.k8s.io/v1/VolumeSnapshotClass", "monitoring.coreos.com/v1/PodMonitor"].map(
  (api) => `--api-versions=${api}`,
);
let tools = "";

beforeAll(() => {
  tools = kubernetesTools();
}, 900_000);

function helm(words: readonly string[], chart: Chart, values: object, ...flags: string[]): Promise<CommandResult> {
  const args = [...words, join(root, "deploy/helm", chart), `--set-json=${JSON.stringify(values)}`, ...flags];
  return run(join(tools, "helm"), args, { timeoutMs, env: { ...process.env, KUBECONFIG: "/dev/null" } });
}

async function render(chart: Chart, values: object, ...flags: string[]): Promise<Rendered[]> {
  const { code, stdout, stderr } = await helm(["template", chart], chart, values, ...flags);
  expect(code, stderr).toBe(0);
  const documents = parseAllDocuments(stdout);
  expect(documents.flatMap(({ errors }) => errors)).toEqual([]);
  return documents.map((one) => one.toJS() as Rendered | null).filter((one) => one !== null);
}

const containersOf = (all: readonly Rendered[]): Container[] => all.flatMap(({ spec }) => spec?.template?.spec.containers ?? []);
const namesOf = (all: readonly Rendered[]): string[] => all.map(({ kind, metadata }) => `${kind} ${metadata.name}`);

test.for<[Chart, object]>([
  ["cfs", gateways],
  ["cfs", withDevices()],
  ["cfs-csi", outside],
])("%s passes helm lint, and has the version of cfs", async ([chart, values]) => {
  expect(await helm(["lint", "--strict"], chart, values)).toMatchObject({ code: 0 });
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  const own = containersOf(await render(chart, values)).filter(({ name }) => name === "cfs");
  expect(new Set(own.map(({ image }) => image))).toEqual(new Set([`localhost/cfs:${version}`]));
});

test.for<[Chart, object, string]>([
  ["cfs-csi", { authority: outside.authority }, "--set server=HOST:9400"],
  ["cfs-csi", { server: outside.server }, "cfs admin authority list"],
  ["cfs-csi", { ...outside, authorityConfigMap: "both" }, "keep one of them"],
  ["cfs-csi", { ...outside, authority: "abc" }, "/authority"],
  ["cfs-csi", { ...outside, server: "a:1 --root=/" }, "/server"],
  ["cfs-csi", { ...outside, root: "/k8s/../etc" }, "/root"],
  ["cfs-csi", { ...outside, root: "/" }, "/root"],
  ["cfs-csi", { ...outside, kubeletDir: "/var/$(HOME)" }, "/kubeletDir"],
  ["cfs-csi", { ...outside, sever: "a" }, "sever"],
  ["cfs-csi", { ...outside, server: "a:1,b:94000" }, "port 94000"],
  ["cfs-csi", { ...outside, authority: null }, "cfs admin authority list"],
  ["cfs-csi", { ...outside, image: { repository: "registry:5000/cfs:1" } }, "give that as image.tag"],
  ["cfs-csi", { ...outside, controller: { fenceAfter: "0s" } }, "/controller/fenceAfter"],
  ["cfs", { driver: { image: { tag: "next" } } }, "set global.image"],
  ["cfs", { servers: { holdUpgrade: "false" } }, "/servers/holdUpgrade"],
  ["cfs", { servers: { replicas: 0 } }, "/servers/replicas"],
  ["cfs", { servers: { maintenance: "169h" } }, "/servers/maintenance"],
  ["cfs", { servers: { drives: { size: "100" } } }, "/servers/drives/size"],
  ["cfs", { servers: { drives: { storageClassName: "cfs" } } }, "in cfs itself"],
  ["cfs", withDevices({ storageClassName: "cfs" }), "devices in cfs itself"],
  ["cfs", withDevices({ size: null }), "set servers.drives.device.size"],
  ["cfs", withDevices({ wipe: true }), "wipe"],
  ["cfs", { global: { clusterDomain: "a\nkind: Pod" } }, "/global/clusterDomain"],
  ["cfs", { driver: { root: "/a,admin" } }, "/root"],
  ["cfs", { driver: { server: "a:1" } }, "install the chart cfs-csi"],
  ["cfs", { driver: { storageClass: { isDefault: true } } }, "set servers.drives.storageClassName"],
  ["cfs", { nfs: { enabled: true } }, "nfs.allow"],
])("%s refuses %j", async ([chart, values, hint]) => {
  const { code, stderr } = await helm(["template", chart], chart, values);
  expect(code).toBe(1);
  expect(stderr).toContain(hint);
});

test("values may be left empty, parameters may be numbers, and global.image may be partial", async () => {
  const empty = { priorityClassName: null, resources: null, nodeSelector: null, tolerations: null };
  const servers = { ...empty, extraArgs: null, zoneLabel: null, drives: { storageClassName: null } };
  const s3 = { ...empty, enabled: true, extraArgs: null, tlsSecret: null };
  const driver = { node: empty, controller: empty, storageClass: { mountOptions: null, parameters: { "quota.inodes": 10_000_000 } } };
  const all = await render("cfs", { servers, s3, driver, global: { image: { tag: null, pullSecrets: null } } });
  expect(JSON.stringify(all)).not.toMatch(/<nil>|<no value>/);
  expect(all.find(({ kind }) => kind === "StorageClass")?.parameters).toEqual({ "quota.inodes": "10000000" });
  const partial = await render("cfs-csi", { ...outside, image: { repository: "registry:5000/cfs" }, global: { image: { tag: "next" } } });
  expect(containersOf(partial).find(({ name }) => name === "cfs")?.image).toBe("registry:5000/cfs:next");
});

test("hostile values stay text", async () => {
  const text = `"'\n---\nkind: Pod\n{{ fail "run" }} # $(HOME) \\ [`;
  const valuesWith = (one: string): object => ({
    servers: { extraArgs: [`--label=${one}`], nodeSelector: { [one]: one } },
    s3: { enabled: true, root: `/${one}` },
    driver: { storageClass: { parameters: { [one]: one }, mountOptions: [one] }, monitors: { labels: { a: one } } },
  });
  const all = await render("cfs", valuesWith(text), ...apis);
  expect(namesOf(all)).toEqual(namesOf(await render("cfs", valuesWith("plain"), ...apis)));
  expect(all.find(({ kind }) => kind === "StorageClass")).toMatchObject({ parameters: { [text]: text }, mountOptions: [text] });
  expect(all.find(({ kind }) => kind === "StatefulSet")?.spec?.template?.spec.nodeSelector).toMatchObject({ [text]: text });
  // The kubelet makes "$" of "$$".
  const escaped = text.split("$").join("$$");
  expect(containersOf(all).flatMap(({ args }) => args)).toEqual(expect.arrayContaining([`--label=${escaped}`, `--root=/${escaped}`]));
});

test("cfs knows each command and flag of the pods", async () => {
  const all = [...(await render("cfs", { ...gateways, ...withDevices() }, ...apis)), ...(await render("cfs-csi", outside))];
  const lines = containersOf(all).flatMap(({ name, args = [] }) => (name === "cfs" ? [args] : []));
  const byCommand = Map.groupBy(lines, (args) => args.slice(0, 2).join(" "));
  expect([...byCommand.keys()].toSorted()).toEqual([
    "csi controller",
    "csi keeper",
    "csi node",
    "gateway nfs",
    "gateway s3",
    "kubernetes server",
  ]);
  for (const [command, same] of byCommand) {
    const { stdout } = await run(process.execPath, programArguments([...command.split(" "), "--help"]), { timeoutMs });
    expect(stdout).toContain(`Usage: cfs ${command} `);
    const known = stdout.match(/(?<=^ {2}(?:--?[\w-]+, )?)--[\w-]+/gm);
    for (const word of same.flatMap((args) => args.slice(2))) expect(known, command).toContain(word.split("=")[0]);
  }
});

test.for([{ servers: { drives: { count: 3 } } }, withDevices()])("each pod finds its account and its volumes, with %j", async (values) => {
  const all = await render("cfs", { ...gateways, ...values }, ...apis);
  for (const { spec: { template, volumeClaimTemplates = [] } = {} } of all) {
    if (template === undefined) continue;
    const { serviceAccountName, containers, initContainers = [], volumes } = template.spec;
    expect(namesOf(all)).toContain(`ServiceAccount ${serviceAccountName}`);
    const mounted = [...containers, ...initContainers].flatMap(({ volumeMounts, volumeDevices = [] }) =>
      [...volumeMounts, ...volumeDevices].map(({ name }) => name),
    );
    expect(new Set(mounted)).toEqual(
      new Set([...volumes, ...volumeClaimTemplates.map(({ metadata }) => metadata)].map(({ name }) => name)),
    );
  }
});

test("each drive gets a block volume only if asked, and its server stays unprivileged", async () => {
  const setOf = async (values: object): Promise<Rendered[]> => (await render("cfs", values)).filter(({ kind }) => kind === "StatefulSet");
  const [plain, sets] = [await setOf({}), await setOf(withDevices({ size: "2Ti", storageClassName: "nvme" }))];
  expect(JSON.stringify(plain)).not.toMatch(/device/i);
  // After --reuse-values, an earlier release lacks the value.
  expect(await setOf({ servers: { drives: { device: null } } })).toEqual(plain);
  const spec = { volumeMode: "Block", storageClassName: "nvme", resources: { requests: { storage: "2Ti" } } };
  expect(sets[0]?.spec?.volumeClaimTemplates?.slice(2)).toMatchObject([0, 1].map((at) => ({ metadata: { name: `device${at}` }, spec })));
  const [server] = containersOf(sets);
  const drives = ["--data=/srv/cfs/0/drive", "--data=/srv/cfs/1/drive", "--device=/devices/0", "--device=/devices/1"];
  expect(server?.args?.filter((word) => /^--(?:data|device|wipe|yes)/.test(word))).toEqual(drives);
  expect(server?.volumeDevices?.map(({ name }) => name)).toEqual(["device0", "device1"]);
  expect(server?.securityContext).toEqual(containersOf(plain)[0]?.securityContext);
});

test("snapshots and monitors come with their APIs, and each sidecar can be turned off", async () => {
  const [without, withApis] = [await render("cfs-csi", outside), await render("cfs-csi", outside, ...apis)];
  expect(namesOf(withApis).filter((name) => !namesOf(without).includes(name))).toEqual(["PodMonitor cfs-csi", "VolumeSnapshotClass cfs"]);
  const sidecarsOf = (all: Rendered[]): string[] => containersOf(all).flatMap(({ name }) => (name === "cfs" ? [] : [name]));
  expect(sidecarsOf(withApis).filter((name) => !sidecarsOf(without).includes(name))).toEqual(["snapshotter"]);
  const sidecars = Object.fromEntries(sidecarsOf(withApis).map((name) => [name, { enabled: false }]));
  const bare = await render("cfs-csi", { ...outside, sidecars }, ...apis);
  expect(sidecarsOf(bare)).toEqual([]);
  expect(bare.find(({ kind }) => kind === "CSIDriver")?.spec).toMatchObject({ attachRequired: false });
});

test("a release owns nothing that holds data or keys", async () => {
  const all = await render("cfs", gateways, ...apis);
  expect(namesOf(all).filter((name) => /^(?:Secret|PersistentVolume|ConfigMap cfs-authority)/.test(name))).toEqual([]);
  const persistentVolumeClaimRetentionPolicy = { whenDeleted: "Retain", whenScaled: "Retain" };
  expect(all.find(({ kind }) => kind === "StatefulSet")?.spec).toMatchObject({ persistentVolumeClaimRetentionPolicy });
});

test("the node gets a cache in a directory of its host", async () => {
  const all = await render("cfs-csi", { ...outside, node: { cache: { hostPath: "/nvme/cfs", size: "500Gi" } } });
  const node = containersOf(all).find(({ args }) => args?.[1] === "node");
  expect(node?.args).toEqual(expect.arrayContaining(["--cache-dir=/cache", "--cache-size=500Gi"]));
  expect(node?.volumeMounts).toContainEqual({ name: "cache", mountPath: "/cache" });
  const volumes = all.flatMap(({ spec }) => spec?.template?.spec.volumes ?? []);
  expect(volumes).toContainEqual({ name: "cache", hostPath: { path: "/nvme/cfs", type: "DirectoryOrCreate" } });
});

test.for([true, false, undefined])("that cache has passthrough only if asked, with %s", async (passthrough) => {
  const all = await render("cfs-csi", { ...outside, node: { cache: { hostPath: "/nvme/cfs", passthrough } } });
  const node = containersOf(all).find(({ args }) => args?.[1] === "node");
  expect(node?.args?.includes("--cache-passthrough")).toBe(passthrough === true);
});

test.for([true, false, null, undefined])("servers hold an upgrade only if asked, with holdUpgrade %s", async (holdUpgrade) => {
  const sets = (await render("cfs", { servers: { holdUpgrade } })).filter(({ kind }) => kind === "StatefulSet");
  const found = containersOf(sets)[0]?.env?.filter(({ name }) => name === "CFS_HOLD_UPGRADE");
  expect(found).toEqual(holdUpgrade === true ? [{ name: "CFS_HOLD_UPGRADE", value: "1" }] : []);
});

// After --reuse-values, a release of 0.3.0 lacks these.
const lacking = {
  servers: { terminationGracePeriodSeconds: null },
  driver: { tokenSeconds: null, priorityQuota: null, seLinuxType: null, apis: null },
};

test.for([{}, lacking])("pods are fit for GKE, SELinux, IPv6, upgrades and a control plane that is away, with %j", async (values) => {
  const all = await render("cfs", { ...gateways, ...values });
  expect(JSON.stringify(all.find(({ kind }) => kind === "ResourceQuota"))).toContain('["system-node-critical","system-cluster-critical"]');
  for (const { kind, spec: { template } = {} } of all) {
    const { containers = [], initContainers = [], volumes = [] } = template?.spec ?? {};
    for (const { args = [], env = [], securityContext, volumeMounts } of [...containers, ...initContainers]) {
      const isOnHost = volumeMounts.some(({ name }) => volumes.some((one) => one.name === name && one.hostPath !== undefined));
      if (isOnHost && securityContext.privileged !== true) expect(securityContext).toMatchObject({ seLinuxOptions: { type: "spc_t" } });
      if (args.join().includes("0.0.0.0:")) expect(env.map(({ name }) => name)).toContain("CFS_POD_IP");
    }
    // The token of a server makes an administrator, and only a join needs it.
    const lifeSec = /"expirationSeconds":(\d+)/.exec(JSON.stringify(volumes))?.[1];
    if (lifeSec !== undefined) expect(Number(lifeSec)).toBe(kind === "StatefulSet" ? 3_600 : 3 * 86_400);
    if (kind === "StatefulSet") expect(template?.spec).toMatchObject({ terminationGracePeriodSeconds: 30 * 86_400 });
  }
});

test.for([[[]], [["--service=own"]]])("the NFS gateway has one service, with the further flags %j", async ([extraArgs = []]) => {
  const flags = containersOf(await render("cfs", { nfs: { ...gateways.nfs, extraArgs } })).flatMap(({ args = [] }) => args);
  expect(flags.filter((flag) => flag.startsWith("--service"))).toEqual([extraArgs[0] ?? "--service=cfs-nfs"]);
});

test("without a cluster, values name the APIs, and the output says what is left out", async () => {
  expect(JSON.stringify(await render("cfs", {}))).toContain("set apis.snapshots");
  const told = (has: boolean): object => ({ driver: { apis: { snapshots: has, monitors: has } } });
  expect(await render("cfs", told(true))).toEqual(await render("cfs", {}, ...apis));
  expect(await render("cfs", told(false), ...apis)).toEqual(await render("cfs", {}));
});

test("a later chart replaces the sidecars that 0.3.0 had in its values, and keeps those of the user", async () => {
  using later = mkdtempDisposableSync(join(tmpdir(), "chart-"));
  cpSync(join(root, "deploy/helm/cfs-csi"), later.path, { recursive: true });
  const path = join(later.path, "templates/_driver.tpl");
  writeFileSync(
    path,
    readFileSync(path, "utf8").replace(/\$usual :=.*/, (line) => line.replaceAll(/v[\d.]+\d/g, "v99")),
  );
  const sidecars = { provisioner: { image: "registry.k8s.io/sig-storage/csi-provisioner:v5.2.0" }, resizer: { image: "mirror/resizer:1" } };
  const args = ["template", later.path, `--set-json=${JSON.stringify({ ...outside, sidecars })}`];
  const { stdout } = await run(join(tools, "helm"), args, { timeoutMs, env: { ...process.env, KUBECONFIG: "/dev/null" } });
  for (const image of ["csi-provisioner:v99", "csi-attacher:v99", "mirror/resizer:1"]) expect(stdout).toContain(image);
});

test.for([true, false])("the printed set-up stores keys unless the issuer is public: %s", async (isPublic) => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "notes-"));
  const { stdout } = await helm(["install", "cfs-csi"], "cfs-csi", outside, "--dry-run=client");
  const commands = stdout.slice(stdout.indexOf("NOTES:")).match(/(?<=^ {5})\S.*/gm) ?? [];
  const standIns = `cd "$0"; kubectl() { echo '{"issuer":"https://id.test/"}'; }; cfs() { echo "$@"; }
    curl() { [[ "$*" = *" https://id.test/.well-known/openid-configuration" ]] && ${isPublic}; }`;
  const said = await run("bash", ["-ec", [standIns, ...commands].join("\n"), folder.path], { timeoutMs });
  expect(said.stdout).toContain(`--url https://id.test/ --audience cfs${isPublic ? "" : " --keys=keys.json"}\n`);
});

test.for(["", "8Gi", "75%"])("servers get the budget %j", async (memory) => {
  const sets = (await render("cfs", { servers: { memory } })).filter(({ kind }) => kind === "StatefulSet");
  expect(containersOf(sets)[0]?.args?.filter((word) => word.startsWith("--memory"))).toEqual(memory === "" ? [] : [`--memory=${memory}`]);
});
