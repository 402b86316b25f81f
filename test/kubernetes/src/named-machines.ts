/**
 * Processes that know each other by names which the test can change: they share a mount namespace
 * with an /etc/hosts of its own, and ask no name server.
 */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, globSync, mkdirSync, mkdtempSync, openSync, realpathSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Janitor, programArguments, run, tail, testbedVariable } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";

/** The copies of other tests' mounts go at once, or they would outlive their umount. */
const holder = `findmnt -rno TARGET | grep "^$(dirname "$0")/cfs-" | sort -r | xargs -r umount -c -l 2>/dev/null
mount --bind "$0/hosts" /etc/hosts && mount --bind "$0/nsswitch.conf" /etc/nsswitch.conf && echo && exec sleep infinity`;
/** Always as long, so that no reader finds the file empty. */
const hostsBytes = 4096;

export interface Place {
  /** Names the home directory and the log. */
  readonly name: string;
  /** A process whose network namespace it gets. */
  readonly networkOf?: number;
  readonly hostName?: string;
  readonly env?: NodeJS.ProcessEnv;
}

export class NamedMachines implements AsyncDisposable {
  readonly base: string = realpathSync(mkdtempSync(join(tmpdir(), "cfs-names-")));
  readonly env: NodeJS.ProcessEnv = { ...process.env, [testbedVariable]: this.base };
  readonly #janitor = new Janitor(this.base);
  readonly #names = new Map([["localhost", "127.0.0.1"]]);
  #pid = 0;

  static async start(): Promise<NamedMachines> {
    const machines = new NamedMachines();
    const { base, env } = machines;
    writeFileSync(join(base, "hosts"), "");
    writeFileSync(join(base, "nsswitch.conf"), "passwd: files\ngroup: files\nhosts: files\n");
    machines.setName("localhost", "127.0.0.1");
    const child = spawn("unshare", ["--mount", "--propagation=private", "sh", "-c", holder, base], {
      env,
      stdio: ["ignore", "pipe", "inherit"],
    });
    await once(child.stdout, "data");
    machines.#pid = child.pid ?? 0;
    return machines;
  }

  /** Null: the name is unknown. */
  setName(name: string, address: string | null): void {
    if (address === null) this.#names.delete(name);
    else this.#names.set(name, address);
    const lines = [...this.#names].map(([one, at]) => `${at} ${one}\n`);
    writeFileSync(join(this.base, "hosts"), lines.join("").padEnd(hostsBytes, "\n"), { flag: "r+" });
  }

  directory(name: string): string {
    mkdirSync(join(this.base, name), { recursive: true, mode: 0o700 });
    return join(this.base, name);
  }

  /** How the test reaches a path of the namespace, such as a mount. */
  inside(path: string): string {
    return `/proc/${this.#pid}/root${path}`;
  }

  logPath(name: string): string {
    return join(this.base, `${name}.log`);
  }

  #command({ name, networkOf, hostName, env }: Place, args: readonly string[]): { words: string[]; env: NodeJS.ProcessEnv } {
    const network = networkOf === undefined ? [] : [`--net=/proc/${networkOf}/ns/net`];
    const named = hostName === undefined ? [] : ["unshare", "--uts", "sh", "-ec", 'hostname "$0"; exec "$@"', hostName];
    const words = [`--mount=/proc/${this.#pid}/ns/mnt`, ...network, ...named, process.execPath, ...programArguments(args)];
    return { words, env: { ...this.env, HOME: this.directory(`${name}-home`), ...env } };
  }

  /** Starts `cfs ARGS`. All that it prints goes to its log. */
  spawn(place: Place, args: readonly string[]): ChildProcess {
    const { words, env } = this.#command(place, args);
    const log = openSync(this.logPath(place.name), "a");
    const child = spawn("nsenter", words, { env, stdio: ["ignore", log, log] });
    closeSync(log);
    return child;
  }

  cfs(place: Place, args: readonly string[]): Promise<CommandResult> {
    const { words, env } = this.#command(place, args);
    return run("nsenter", words, { env, timeoutMs: 90_000 });
  }

  /** For a test that has failed. */
  report(): string {
    return globSync(join(this.base, "*.log"))
      .map((path) => `${path}:\n${tail(path, 25)}`)
      .join("\n");
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#janitor.clean();
  }
}

export async function ended(child: ChildProcess, signal: NodeJS.Signals): Promise<number | null> {
  if (child.exitCode === null && child.signalCode === null && child.kill(signal)) await once(child, "exit");
  return child.exitCode;
}
