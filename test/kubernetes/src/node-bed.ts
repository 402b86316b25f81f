/**
 * One node of Kubernetes without a kubelet. Each process of the driver runs as in a pod: it has its
 * own process and mount namespaces, /run and /dev/shm, and shares only the kubelet's directory.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdirSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { methodsOf } from "@cfs/csi";
import type { NodeService } from "@cfs/csi";
import { programArguments } from "@cfs/testkit";
import type { Cluster } from "@cfs/testkit";
import { Client, credentials } from "@grpc/grpc-js";

/** No mount of the pod may reach the machine, except those in the kubelet's directory. */
const podScript = `
set -e
for path in / /proc /run /dev /dev/shm; do if mountpoint -q $path; then mount --make-private $path; fi; done
mount -t proc proc /proc
mount -t tmpfs run /run
mount -t tmpfs -o size=64m shm /dev/shm
exec "$@"`;

export interface Pod {
  /** Of its first process. */
  readonly pid: number;
  /** Resolves with the exit code when all its processes have ended. */
  readonly ended: Promise<number | null>;
  readonly hasEnded: () => boolean;
  log(): string;
  signal(name: NodeJS.Signals): Promise<number | null>;
}

export function childOf(pid: number): number {
  return Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8").split(" ")[0]);
}

export class NodeBed {
  readonly kubelet: string;
  readonly stateDirectory: string;
  readonly pods: Pod[] = [];
  readonly #cluster: Cluster;
  readonly #socket: string;
  readonly #methods = methodsOf("Node");

  private constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.kubelet = join(cluster.base, "kubelet");
    this.stateDirectory = join(this.kubelet, "cfs.csi");
    this.#socket = join(cluster.base, "csi.sock");
  }

  /** The cluster takes it away at its end. */
  static async start(cluster: Cluster): Promise<NodeBed> {
    const bed = new NodeBed(cluster);
    mkdirSync(bed.kubelet);
    const { code, stderr } = await cluster.run("mount", ["--bind", "--make-private", "--make-shared", bed.kubelet, bed.kubelet]);
    if (code !== 0) throw new Error(stderr);
    return bed;
  }

  startNode(...flags: string[]): Promise<Pod> {
    return this.#start([
      "node",
      "--endpoint",
      `unix://${this.#socket}`,
      "--server",
      this.#cluster.address,
      "--node-id",
      "node-1",
      ...flags,
    ]);
  }

  startKeeper(): Promise<Pod> {
    return this.#start(["keeper"]);
  }

  async sessions(): Promise<string[]> {
    const { stdout } = await this.#cluster.cfsMust(["admin", "client", "list", "--json", "--server", this.#cluster.address]);
    const { clients } = JSON.parse(stdout) as { clients: { host: string; clientId: string }[] };
    return clients.filter(({ host }) => host === "node-1").map(({ clientId }) => clientId);
  }

  /** `goOn` returns when it has made another round. */
  startWriter(directory: string): { goOn(): Promise<void>; end(): Promise<number> } {
    const child = spawn("python3", [join(import.meta.dirname, "node-writer.py"), directory], { env: this.#cluster.environment });
    const [lines, closed] = [createInterface({ input: child.stdout })[Symbol.asyncIterator](), once(child, "close")];
    let errors = "";
    child.stderr.on("data", (text: Buffer) => (errors += text.toString()));
    child.stdin.on("error", (error) => (errors += error.message));
    const next = async (): Promise<number> => {
      const line = await lines.next();
      if (line.done !== true) return Number(line.value);
      await closed;
      throw new Error(`the writer has failed: ${errors}`);
    };
    const end = async (): Promise<number> => (child.stdin.end(), (await Promise.all([next(), closed]))[0]);
    return { goOn: async () => void (child.stdin.write("\n"), await next()), end };
  }

  workerOf(node: Pod): number {
    return childOf(childOf(node.pid));
  }

  async #start(words: readonly string[]): Promise<Pod> {
    const logPath = join(this.#cluster.base, `pod-${Math.random().toString(36).slice(2)}.log`);
    const logFd = openSync(logPath, "a");
    const program = [process.execPath, ...programArguments(["csi", ...words, "--state-dir", this.stateDirectory])];
    const namespaces = ["--pid", "--fork", "--kill-child", "--mount", "--propagation", "unchanged"];
    const child = spawn("unshare", [...namespaces, "sh", "-c", podScript, "pod", ...program], {
      stdio: ["ignore", "pipe", logFd],
      env: this.#cluster.environment,
    });
    closeSync(logFd);
    const log = (): string => readFileSync(logPath, "utf8");
    const ended = once(child, "exit").then(([code]) => code as number | null);
    const hasEnded = (): boolean => child.exitCode !== null || child.signalCode !== null;
    await Promise.race([once(child.stdout!, "data"), ended]);
    if (hasEnded()) throw new Error(`cfs csi ${words[0]} did not start: ${log()}`);
    const pid = childOf(child.pid as number);
    const pod: Pod = { pid, ended, hasEnded, log, signal: (name) => (process.kill(pid, name), ended) };
    this.pods.push(pod);
    return pod;
  }

  call<Name extends keyof NodeService>(name: Name, request: object): ReturnType<NodeService[Name]> {
    const { path, requestSerialize, responseDeserialize } = this.#methods[name]!;
    const client = new Client(`unix://${this.#socket}`, credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 });
    return new Promise((resolve, reject) => {
      client.makeUnaryRequest(path, requestSerialize, responseDeserialize, request, (error, reply) =>
        error ? reject(error) : resolve(reply),
      );
    }).finally(() => client.close()) as ReturnType<NodeService[Name]>;
  }
}
