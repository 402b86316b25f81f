/**
 * Machines for tests of the installation. Each has its own network, users, /etc, processes and
 * systemd (boot.sh), and this checkout at /opt/cfs. Nothing reaches the files of the real machine.
 */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { listMounts } from "@cfs/core";
import { run, whyNoMounts } from "@cfs/testkit";
import { onTestFinished } from "vitest";
import { type Host, Network } from "../troubles/network.ts";

const checkout = fileURLToPath(new URL("../..", import.meta.url));
const bootScript = fileURLToPath(new URL("boot.sh", import.meta.url));
const env = { PATH: "/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", HOME: "/root", AWS_EC2_METADATA_DISABLED: "true" };
const timeoutMs = 150_000;

/** The control group of this process, below which each systemd gets one. */
function ownGroup(): string | null {
  const top = listMounts().find(({ type, options }) => type === "cgroup2" && options.startsWith("rw"));
  const own = /^0::(.*)$/m.exec(readFileSync("/proc/self/cgroup", "utf8"))?.[1];
  return top === undefined || own === undefined ? null : join(top.mountpoint, own);
}

/** Null when such machines run here; otherwise why not, said aloud. */
export function whyNoMachines(): string | null {
  const lacks = !existsSync("/lib/systemd/systemd") || ownGroup() === null ? "it needs systemd and cgroup2" : null;
  const reason = whyNoMounts() ?? lacks;
  if (reason !== null) console.warn(`cfs setup is not tested: ${reason}`);
  return reason;
}

export class Machine {
  readonly address: string;
  readonly #host: Host;
  readonly #folder: string;
  readonly #group: string;
  readonly #words: readonly string[];
  #keeper: ChildProcess | null = null;
  #initPid = 0;

  constructor(host: Host, base: string, name: string, disks: readonly string[], init: "systemd" | "none") {
    this.address = host.address;
    this.#host = host;
    this.#folder = join(base, name);
    this.#group = join(ownGroup() ?? "", `${basename(base)}-${name}`);
    this.#words = [bootScript, this.#folder, checkout, join(base, "cache"), name, init];
    for (const part of ["root", "memory"]) mkdirSync(join(this.#folder, part), { recursive: true });
    // The changes of an overlay cannot lie inside of what it covers.
    execFileSync("mount", ["-t", "tmpfs", "tmpfs", join(this.#folder, "memory")]);
    for (const part of ["upper", "work"]) mkdirSync(join(this.#folder, "memory", part));
    writeFileSync(join(this.#folder, "disks.txt"), disks.map((disk) => `${disk}\n`).join(""));
    mkdirSync(this.#group);
  }

  async boot(): Promise<void> {
    const unshare = ["unshare", "--mount", "--pid", "--uts", "--ipc", "--cgroup", "--fork", "--kill-child", "sh", ...this.#words];
    const inGroup = ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', this.#group, ...unshare];
    const keeper = spawn("nsenter", this.#host.enter(inGroup), { env, stdio: ["ignore", "pipe", "pipe"] });
    this.#keeper = keeper;
    const errors = text(keeper.stderr);
    await Promise.race([once(keeper.stdout, "data"), once(keeper, "exit")]);
    if (keeper.exitCode !== null) throw new Error(`the machine did not boot: ${await errors}`);
    this.#initPid = Number(readFileSync(`/proc/${keeper.pid}/task/${keeper.pid}/children`, "utf8"));
    if (this.#words.at(-1) === "systemd") await this.must("until systemctl is-active multi-user.target; do sleep 0.1; done");
  }

  /** Runs a line of the shell as root. `all` is stdout and stderr. */
  async sh(line: string): Promise<{ readonly code: number | null; readonly out: string; readonly all: string }> {
    const enter = [`--target=${this.#initPid}`, "--mount", "--pid", "--uts", "--ipc", "--net"];
    const { code, stdout, stderr } = await run("nsenter", [...enter, "sh", "-c", line], { env, timeoutMs });
    return { code, out: stdout, all: stdout + stderr };
  }

  /** For a line that must succeed. */
  async must(line: string): Promise<string> {
    const { code, out, all } = await this.sh(line);
    if (code !== 0) throw new Error(`${line} ended with ${code}: ${all}${(await this.sh("journalctl -n 30")).out}`);
    return out;
  }

  /** As a loss of power. */
  async switchOff(): Promise<void> {
    const keeper = this.#keeper;
    this.#keeper = null;
    if (keeper === null || keeper.exitCode !== null) return;
    process.kill(this.#initPid, "SIGKILL");
    await once(keeper, "exit");
    execFileSync("find", [this.#group, "-mindepth", "1", "-depth", "-type", "d", "-delete"]);
  }

  async dispose(): Promise<void> {
    await this.switchOff();
    execFileSync("rmdir", [this.#group]);
    execFileSync("umount", ["-l", join(this.#folder, "memory")]);
  }
}

export type NewMachine = (name: string, disks?: readonly string[], init?: "systemd" | "none") => Promise<Machine>;

/** A network whose machines end with the test, or when `atEnd` says so. */
export async function newSite(atEnd: (end: () => Promise<void>) => void = onTestFinished): Promise<NewMachine> {
  const base = mkdtempSync(join(tmpdir(), "cfs-install-"));
  mkdirSync(join(base, "cache"));
  chmodSync(join(base, "cache"), 0o1777);
  const network = await Network.start(env);
  const machines: Machine[] = [];
  atEnd(async () => {
    for (const machine of machines.toReversed()) await machine.dispose();
    network.close();
    rmSync(base, { recursive: true, force: true });
  });
  return async (name, disks = [], init = "systemd") => {
    const machine = new Machine(await network.addHost(), base, name, disks, init);
    machines.push(machine);
    await machine.boot();
    return machine;
  };
}
