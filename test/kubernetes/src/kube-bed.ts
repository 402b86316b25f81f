/** A real API server, scheduler, controller manager, kubelet and containerd (kube-node.sh). */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdtempSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { run, tail, whyNoMounts } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import { pauseProgram, programImage } from "./kube-images.ts";
import { kubernetesTools } from "./kube-tools.ts";

const commandMs = 400_000;
/**
 * It outlives a test that is killed. Cgroups can go only after their last process. Loop devices
 * belong to no namespace: the driver's lie on a mount of this node, and the kubelet's in its
 * folder.
 */
const keeper = `
base=$1
unshare --net --mount --pid --uts --ipc --mount-proc --kill-child bash "$0" "$@" </dev/null &
echo $! >"$base/pid"
cat >/dev/null
loops=$(cd /sys/block && for loop in loop*/loop; do
  path=$(cat "$loop/backing_file") tag=$(cat "$loop/sizelimit")
  compgen -G "$base/lib/kubelet/plugins/cfs.csi/node/loops/$tag.*" >/dev/null ||
    [[ $path = /var/lib/kubelet/plugins/kubernetes.io/* && -e $base\${path#/var} ]] && echo "/dev/$(dirname "$loop")"
done 2>/dev/null)
kill -KILL $!
[ -z "$loops" ] || losetup --detach $loops
for attempt in {1..100}; do
  left=$(findmnt --noheadings --output TARGET --types cgroup,cgroup2 | sed "s|$|/$3|" | xargs ls -d 2>/dev/null)
  [ -z "$left" ] && break
  find $left -depth -type d -delete 2>/dev/null || sleep 0.2
done
rm -rf --one-file-system "$base"`;

export function whyNoKubernetes(): string | null {
  const missing = ["/usr/bin/containerd", "/usr/sbin/runc", "/usr/lib/cni/bridge", "/usr/sbin/dnsmasq"].filter((path) => !existsSync(path));
  if (missing.length > 0) console.warn(`the tests with a kubelet are skipped, because these are missing: ${missing.join(" ")}`);
  return whyNoMounts() ?? missing[0] ?? null;
}

export class KubeBed {
  readonly base = mkdtempSync(join(tmpdir(), "cfs-kube-"));
  readonly #tools = kubernetesTools();
  readonly #keeper: ChildProcess;
  /** Of the first process inside. */
  #pid = "";

  private constructor() {
    const log = openSync(join(this.base, "node.log"), "a");
    const words = [join(import.meta.dirname, "kube-node.sh"), this.base, this.#tools, basename(this.base)];
    // A proxy of this machine knows nothing of the addresses inside.
    const env = { PATH: process.env["PATH"], HOME: this.base };
    this.#keeper = spawn("bash", ["-c", keeper, ...words], { env, detached: true, stdio: ["pipe", log, log] });
  }

  static async start(): Promise<KubeBed> {
    const bed = new KubeBed();
    try {
      await bed.until("Kubernetes starts", () => existsSync(join(bed.base, "started")));
      const outer = readFileSync(join(bed.base, "pid"), "utf8").trim();
      bed.#pid = readFileSync(`/proc/${outer}/task/${outer}/children`, "utf8").trim();
      await bed.importImage(programImage(bed.base, "localhost/pause:1", pauseProgram(bed.base)));
      for (const object of ["node/node1", "serviceaccount/default"]) await bed.kubectl("wait", "--for=create", object, "--timeout=200s");
      await bed.kubectl("wait", "--for=condition=Ready", "node/node1", "--timeout=200s");
      return bed;
    } catch (reason) {
      await bed.close();
      throw reason;
    }
  }

  /** A path of the node, as the test reaches it. */
  pathOf(path: string): string {
    return `/proc/${this.#pid}/root${path}`;
  }

  get #env(): NodeJS.ProcessEnv {
    return { PATH: `${this.#tools}:${process.env["PATH"]}`, HOME: this.base, KUBECONFIG: join(this.base, "kubeconfig") };
  }

  /** Runs a program on the node. */
  run(...words: string[]): Promise<CommandResult> {
    return run("nsenter", ["--target", this.#pid, "--net", "--mount", "--pid", ...words], { env: this.#env, timeoutMs: commandMs });
  }

  /** Starts a program on the node, which ends with that. */
  async startDaemon(program: string, ...words: string[]): Promise<void> {
    await this.must("sh", "-c", '"$@" >"$0" 2>&1 &', `/var/log/${basename(program)}.log`, program, ...words);
  }

  async must(...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.run(...words);
    if (code !== 0) throw new Error(`${words.join(" ")} failed: ${stdout}${stderr}\n${await this.#report()}`);
    return stdout;
  }

  kubectl(...words: string[]): Promise<string> {
    return this.must("kubectl", ...words);
  }

  async apply(...items: readonly object[]): Promise<void> {
    const path = join(mkdtempSync(join(this.base, "apply-")), "list.json");
    writeFileSync(path, JSON.stringify({ apiVersion: "v1", kind: "List", items }));
    await this.kubectl("apply", "--filename", path);
  }

  async importImage(archive: string): Promise<void> {
    await this.must("ctr", "--namespace", "k8s.io", "images", "import", archive);
  }

  async until(what: string, isDone: () => boolean | Promise<boolean>): Promise<void> {
    for (const untilMs = Date.now() + commandMs; !(await isDone()); await setTimeout(1_000))
      if (Date.now() > untilMs || this.#keeper.exitCode !== null) throw new Error(`in vain: ${what}\n${await this.#report()}`);
  }

  async #report(): Promise<string> {
    const keep = process.env["CFS_KEEP_LOGS"];
    if (keep !== undefined) cpSync(join(this.base, "log"), join(keep, basename(this.base)), { recursive: true });
    if (this.#pid === "") return ["node.log", "log/kube-apiserver.log"].map((name) => tail(join(this.base, name), 20)).join("\n");
    const pods = await this.run("kubectl", "get", "pods,pvc", "--output=wide");
    const events = await this.run("kubectl", "events", "--types=Warning");
    return [pods.stdout, events.stdout.split("\n").slice(-20).join("\n"), tail(join(this.base, "log/kubelet.log"), 10)].join("\n");
  }

  async close(): Promise<void> {
    if (this.#keeper.exitCode !== null) return;
    this.#keeper.stdin?.end();
    await once(this.#keeper, "exit");
  }
}
