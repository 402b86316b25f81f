/**
 * Hosts for tests: network namespaces on one bridge, which has a namespace of its own.
 *
 * No packet reaches the network of this machine. The namespaces have no names, so they disappear
 * with the processes of the testbed.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { run } from "@cfs/testkit";

const commandTimeoutMs = 90_000;

export class Host {
  readonly address: string;
  /** This process keeps the namespace alive. */
  readonly pid: number;
  readonly #environment: NodeJS.ProcessEnv;

  private constructor(address: string, pid: number, environment: NodeJS.ProcessEnv) {
    this.address = address;
    this.pid = pid;
    this.#environment = environment;
  }

  static async start(address: string, env: NodeJS.ProcessEnv): Promise<Host> {
    const child = spawn("unshare", ["--net", "sh", "-c", "echo; exec sleep infinity"], { env, stdio: ["ignore", "pipe", "inherit"] });
    await once(child.stdout, "data");
    return new Host(address, child.pid ?? 0, env);
  }

  /** Returns the arguments of nsenter that run a command on this host. */
  enter(command: readonly string[]): string[] {
    return [`--net=/proc/${this.pid}/ns/net`, ...command];
  }

  /** Runs a command that must succeed, and returns its output. */
  async must(command: readonly string[], env: NodeJS.ProcessEnv = this.#environment): Promise<string> {
    const { code, stdout, stderr } = await run("nsenter", this.enter(command), { env, timeoutMs: commandTimeoutMs });
    if (code !== 0) throw new Error(`${command.join(" ")} ended with ${code}: ${stderr}${stdout}`);
    return stdout;
  }
}

export class Network {
  readonly hosts: Host[] = [];
  readonly bridge: Host;
  readonly #environment: NodeJS.ProcessEnv;
  #count: number;

  private constructor(bridge: Host, environment: NodeJS.ProcessEnv, taken: number) {
    this.#count = taken;
    this.bridge = bridge;
    this.#environment = environment;
  }

  /** `taken`: so many addresses are left to another network, which a test joins with this one. */
  static async start(environment: NodeJS.ProcessEnv, taken = 0): Promise<Network> {
    const bridge = await Host.start("", environment);
    await bridge.must(["ip", "link", "add", "name", "switch", "up", "type", "bridge"]);
    return new Network(bridge, environment, taken);
  }

  async addHost(): Promise<Host> {
    const number = ++this.#count;
    const host = await Host.start(`10.213.78.${number}`, this.#environment);
    await this.bridge.must(`ip link add name port${number} up master switch type veth peer name eth0 netns ${host.pid}`.split(" "));
    await host.must(["sh", "-ec", `ip address add ${host.address}/24 dev eth0; ip link set eth0 up; ip link set lo up`]);
    await host.must(["nft", "add table ip faults; add chain ip faults input { type filter hook input priority 0; }"]);
    this.hosts.push(host);
    return host;
  }

  /** Drops packets in one direction. The sender gets no error. */
  async drop(sources: readonly Host[], targets: readonly Host[]): Promise<void> {
    const rule = `add rule ip faults input ip saddr { ${sources.map(({ address }) => address).join(", ")} } drop`;
    await Promise.all(targets.map((host) => host.must(["nft", rule])));
  }

  /** The source hears at once that the target takes no connection. */
  async reject(source: Host, target: Host): Promise<void> {
    await target.must(["nft", `add rule ip faults input ip saddr ${source.address} meta l4proto tcp reject with tcp reset`]);
  }

  allBut(hosts: readonly Host[]): readonly Host[] {
    return this.hosts.filter((host) => !hosts.includes(host));
  }

  /** These hosts reach only each other. */
  async isolate(hosts: readonly Host[]): Promise<void> {
    await Promise.all([this.drop(hosts, this.allBut(hosts)), this.drop(this.allBut(hosts), hosts)]);
  }

  close(): void {
    for (const { pid } of [...this.hosts, this.bridge]) process.kill(pid, "SIGKILL");
  }

  async heal(): Promise<void> {
    await Promise.all(this.hosts.map((host) => host.must(["nft", "flush chain ip faults input"])));
  }
}
