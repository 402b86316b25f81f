/**
 * Another machine for tests: User-Mode Linux, with the kernel's own NFS and NBD clients.
 *
 * The guest sees the files of the host read-only, so it has the same programs. /tmp, /run, /mnt and
 * /var/lib/nfs are its own. TCP connections to `$HOST` arrive at 127.0.0.1 of the host. A shell
 * removes the guest and its network when its input closes, also after the test process was killed.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { chmodSync, existsSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Duplex } from "node:stream";
import type { CommandResult } from "./program.ts";
import { tail } from "./program.ts";

export interface GuestOptions {
  /** Kernel modules to load, such as "nbd" or "nfsv3". */
  readonly modules?: readonly string[];
  /** The network namespace that the guest is connected to. Default: that of this process. */
  readonly namespace?: string;
  /** Default 512. */
  readonly memoryMiB?: number;
  /**
   * Keeps the guest on one core; guests with different numbers get different cores if possible.
   * Each of its system calls passes between two processes, which is much faster on one core.
   */
  readonly coreNumber?: number;
}

const kernel = "/usr/bin/linux.uml";
const checkout = join(import.meta.dirname, "../../../..");

/** Null when guests can run here. */
export function whyNoGuests(): string | null {
  if (process.getuid?.() !== 0) return "it needs root";
  return [kernel, "/dev/net/tun"].filter((path) => !existsSync(path)).map((path) => `${path} is missing`)[0] ?? null;
}

const hostScript = `
directory=$1 tap=$2 host=$3 memory=$4
exec >"$directory/console" 2>&1
ip tuntap add "$tap" mode tap && ip address add "$host/30" dev "$tap" && ip link set "$tap" up
echo 1 >"/proc/sys/net/ipv4/conf/$tap/route_localnet"
nft "table ip $tap { chain in { type nat hook prerouting priority -100; iifname $tap ip protocol tcp dnat to 127.0.0.1; }; }"
setsid ${kernel} "mem=$memory" rootfstype=hostfs ro "init=$directory/init" "uml_dir=$directory" \\
  "eth0=tuntap,$tap" con=null con0=null,fd:1 con1=fd:3,fd:4 quiet </dev/null &
guest=$!
exec 3>&- 4>&-
cat >/dev/null
kill -9 -- "-$guest"
wait
nft delete table ip "$tap"
ip link delete "$tap"
rm -rf "$directory"
`;

/** Reads the numbers of scripts from the second console, and reports their exit codes there. */
function initScript({ directory, address, hostAddress }: Guest, modules: readonly string[]): string {
  return `#!/bin/bash
set -e
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOST=${hostAddress} SHARED=${directory} HOME=/tmp
mount -t proc proc /proc
mount -t sysfs sys /sys
ln -s /proc/self/fd /dev/fd
for own in /tmp /run /mnt /var/lib/nfs; do [ ! -d $own ] || mount -t tmpfs own $own; done
mount -t hostfs -o "$SHARED" shared "$SHARED"
# The checkout may lie in one of these directories.
[ -d "${checkout}" ] || { mkdir -p "${checkout}"; mount -r -t hostfs -o "${checkout}" checkout "${checkout}"; }
mkdir /run/lib
ln -s /usr/lib/uml/modules /run/lib/modules
${modules.map((name) => `modprobe --dirname /run ${name}`).join("\n")}
echo guest-${address.replaceAll(".", "-")} >/proc/sys/kernel/hostname
ip link set lo up
ip link set eth0 up
ip address add ${address}/30 dev eth0
cd /tmp
exec 3<>/dev/tty1
stty raw -echo <&3
set +e
echo 0 0 >&3
while read -r job <&3; do
  { bash -e "$SHARED/$job.sh" >"$SHARED/$job.out" 2>"$SHARED/$job.err" </dev/null 3>&-; echo "$job $?" >&3; } &
done
`;
}

/** One of the cores that this process may use. */
function coreOf(number: number): string {
  const list = /^Cpus_allowed_list:\s*(.*)/m.exec(readFileSync("/proc/self/status", "utf8"))?.[1] ?? "0";
  const cores = list.split(",").flatMap((range) => {
    const [first = 0, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, index) => first + index);
  });
  return String(cores[number % cores.length]);
}

export class Guest {
  /** Host and guest can both write here. Scripts know it as `$SHARED`. */
  readonly directory: string = mkdtempSync("/var/tmp/cfs-guest-");
  readonly address: string;
  /** Scripts know it as `$HOST`. */
  readonly hostAddress: string;
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  readonly #waiting = new Map<number, (code: number | null) => void>();
  #jobCount = 0;

  private constructor({ modules = [], namespace, memoryMiB = 512, coreNumber }: GuestOptions) {
    // RFC 2544 reserves these addresses for tests.
    const [third, fourth] = [randomInt(256), 4 * randomInt(64)];
    this.hostAddress = `198.19.${third}.${fourth + 1}`;
    this.address = `198.19.${third}.${fourth + 2}`;
    chmodSync(this.directory, 0o755);
    writeFileSync(join(this.directory, "init"), initScript(this, modules), { mode: 0o755 });
    // "ip netns exec" would copy the mounts of other tests, and keep them alive after their umount.
    const inside = namespace === undefined ? [] : ["nsenter", `--net=/run/netns/${namespace}`];
    if (coreNumber !== undefined) inside.push("taskset", "--cpu-list", coreOf(coreNumber));
    const args = [this.directory, `cfsg${third}x${fourth}`, this.hostAddress, `${memoryMiB}M`];
    this.#child = spawn("env", [...inside, "bash", "-c", hostScript, "guest", ...args], {
      stdio: ["pipe", "ignore", "ignore", "pipe", "pipe"],
      detached: true,
    });
    this.#ended = once(this.#child, "exit");
    const abandon = (): void => this.#waiting.forEach((end) => end(null));
    this.#child.stdio[3]?.on("error", abandon);
    createInterface({ input: this.#child.stdio[4] as Duplex })
      .on("line", (line) => this.#waiting.get(Number(line.split(" ")[0]))?.(Number(line.split(" ")[1])))
      .on("close", abandon);
  }

  static async boot(options: GuestOptions = {}): Promise<Guest> {
    const guest = new Guest(options);
    if ((await guest.#exitCode(0, 120_000)) !== null) return guest;
    const { console } = guest;
    await guest.close();
    throw new Error(`the guest did not boot:\n${console}`);
  }

  /** The last messages of the guest's kernel. */
  get console(): string {
    return tail(join(this.directory, "console"), 30);
  }

  /**
   * Runs a script with `bash -e` as root. Several can run at once. The code is 255 after the
   * timeout.
   */
  async run(script: string, timeoutMs = 120_000): Promise<CommandResult> {
    const job = ++this.#jobCount;
    const path = (ending: string): string => join(this.directory, `${job}.${ending}`);
    const text = (ending: string): string => (existsSync(path(ending)) ? readFileSync(path(ending), "utf8") : "");
    writeFileSync(path("sh"), script);
    (this.#child.stdio[3] as Duplex).write(`${job}\n`);
    const code = await this.#exitCode(job, timeoutMs);
    const note = code === null ? `\n(the script did not end)\n${this.console}` : "";
    return { code: code ?? 255, stdout: text("out"), stderr: text("err") + note };
  }

  /** Returns the output of a script that must succeed. */
  async must(script: string, timeoutMs?: number): Promise<string> {
    const { code, stdout, stderr } = await this.run(script, timeoutMs);
    if (code !== 0) throw new Error(`a script in the guest ended with ${code}:\n${script}\n${stdout}\n${stderr}`);
    return stdout;
  }

  #exitCode(job: number, timeoutMs: number): Promise<number | null> {
    return new Promise((resolve) => {
      const end = (code: number | null): void => {
        clearTimeout(timer);
        this.#waiting.delete(job);
        resolve(code);
      };
      const timer = setTimeout(end, timeoutMs, null);
      this.#waiting.set(job, end);
    });
  }

  /** Cuts the power: the guest syncs and unmounts nothing. */
  async close(): Promise<void> {
    this.#child.stdin?.end();
    await this.#ended;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
