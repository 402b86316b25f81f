/**
 * Two machines for tests of trust: this one, and a network namespace behind a pair of virtual
 * Ethernet devices. Programs there share everything with this machine but the network, and have a
 * home directory of their own.
 */
import { execFile, execFileSync, spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { programArguments } from "@cfs/testkit";

const nodeFlags = programArguments([]);
const namespace = "cfs-trust-test";
const devices = ["cfs-trust-a", "cfs-trust-b"] as const;
const prefix = "10.213.77";
export const serverHost: string = `${prefix}.1`;

export interface Ran {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Null when this machine can do it, otherwise why not. */
export function whyNoNamespaces(): string | null {
  if (process.getuid?.() !== 0) return "network namespaces need root";
  try {
    execFileSync("ip", ["netns", "add", `${namespace}-probe`], { stdio: "pipe" });
    execFileSync("ip", ["netns", "delete", `${namespace}-probe`], { stdio: "pipe" });
    return null;
  } catch (reason) {
    return `ip netns does not work here: ${reason instanceof Error ? reason.message : String(reason)}`;
  }
}

export class TwoMachines {
  readonly folder: string = mkdtempSync(join(tmpdir(), "cfs-trust-"));
  readonly #servers: ChildProcess[] = [];
  readonly #mounts: string[] = [];
  /** Everything that servers have written. */
  log = "";

  constructor() {
    const ip = (...words: string[]): void => void execFileSync("ip", words, { stdio: "pipe" });
    TwoMachines.#cut();
    ip("netns", "add", namespace);
    ip("link", "add", devices[0], "type", "veth", "peer", "name", devices[1], "netns", namespace);
    ip("address", "add", `${serverHost}/24`, "dev", devices[0]);
    ip("link", "set", devices[0], "up");
    ip("-n", namespace, "address", "add", `${prefix}.2/24`, "dev", devices[1]);
    ip("-n", namespace, "link", "set", devices[1], "up");
    ip("-n", namespace, "link", "set", "lo", "up");
  }

  static #cut(): void {
    for (const words of [
      ["link", "delete", devices[0]],
      ["netns", "delete", namespace],
    ]) {
      try {
        execFileSync("ip", words, { stdio: "pipe" });
      } catch {
        // It was not there.
      }
    }
  }

  directory(name: string): string {
    const path = join(this.folder, name);
    mkdirSync(path, { recursive: true });
    return path;
  }

  #environment(home: string): NodeJS.ProcessEnv {
    return { ...process.env, HOME: this.directory(home) };
  }

  /** On this machine, as the user with that home. */
  here(home: string, ...args: string[]): Promise<Ran> {
    return run(process.execPath, [...nodeFlags, ...args], this.#environment(home));
  }

  /** As `here`, for what has to succeed. */
  async must(home: string, ...args: string[]): Promise<void> {
    const { code, err } = await this.here(home, ...args);
    if (code !== 0) throw new Error(`cfs ${args.join(" ")}: ${err}`);
  }

  /** On the other machine. */
  there(home: string, ...args: string[]): Promise<Ran> {
    const words = [`--net=/run/netns/${namespace}`, process.execPath, ...nodeFlags, ...args];
    return run("nsenter", words, this.#environment(home));
  }

  /** Mounts on the other machine, at a new directory. */
  async mount(home: string, mountpoint: string, ...args: string[]): Promise<Ran> {
    const path = this.directory(mountpoint);
    const ran = await this.there(home, "mount", ...args, path);
    if (ran.code === 0) this.#mounts.push(path);
    return ran;
  }

  /** Runs `cfs server …` on this machine; resolves with what it printed when it serves. */
  async serve(home: string, ...args: string[]): Promise<{ readonly out: string; readonly stop: () => Promise<void> }> {
    const child = spawn(process.execPath, [...nodeFlags, "server", ...args, "--json"], {
      env: this.#environment(home),
      stdio: ["ignore", "pipe", "pipe"],
    });
    this.#servers.push(child);
    let out = "";
    let err = "";
    const ready = Promise.withResolvers<void>();
    child.stdout.on("data", (chunk: Buffer) => {
      out += chunk.toString("utf8");
      if (out.trimEnd().endsWith("\n}")) ready.resolve();
    });
    child.stderr.on("data", (chunk: Buffer) => {
      err += chunk.toString("utf8");
      this.log += chunk.toString("utf8");
    });
    child.once("exit", (code) => ready.reject(new Error(`the server ended with ${code}:\n${out}${err}`)));
    await ready.promise;
    return { out, stop: () => end(child, "SIGTERM") };
  }

  async dispose(): Promise<void> {
    for (const path of this.#mounts) {
      try {
        execFileSync("umount", ["-l", path], { stdio: "pipe" });
      } catch {
        // The test has unmounted it.
      }
    }
    for (const child of this.#servers) await end(child, "SIGKILL");
    TwoMachines.#cut();
    rmSync(this.folder, { recursive: true, force: true });
  }
}

async function end(child: ChildProcess, signal: NodeJS.Signals): Promise<void> {
  if (child.exitCode !== null || child.signalCode !== null) return;
  const ended = once(child, "exit");
  child.kill(signal);
  await ended;
}

function run(command: string, args: readonly string[], env: NodeJS.ProcessEnv): Promise<Ran> {
  return new Promise((resolve) => {
    execFile(command, args, { env, encoding: "utf8", timeout: 60_000 }, (reason, out, err) =>
      resolve({ code: reason === null ? 0 : typeof reason.code === "number" ? reason.code : 1, out, err }),
    );
  });
}
