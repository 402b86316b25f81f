/**
 * The programs of Samba, with a directory of their own.
 *
 * Invariant: each gets the configuration in that directory, so none uses /etc/samba or the state of
 * another Samba on this machine.
 */
import { execFile } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CfsError } from "@cfs/core";
import { configText, machineSid, sambaFolders } from "./samba-config.ts";
import type { Sections } from "./samba-config.ts";

export function missingSamba(what: string): CfsError {
  return new CfsError("NOT_FOUND", `SMB needs Samba, and this machine lacks its ${what}`, {
    details: { next: "install it: apt-get install samba samba-vfs-modules, or: dnf install samba" },
  });
}

export function programPath(name: string, missing: (what: string) => CfsError = missingSamba): string {
  const folders = (process.env["PATH"] ?? "").split(":").filter((folder) => folder.startsWith("/"));
  const path = [...folders, "/usr/sbin"].map((folder) => join(folder, name)).find((one) => existsSync(one));
  if (path === undefined) throw missing(`program ${name}`);
  return path;
}

/** The mode holds whatever the umask is. Samba checks it, and users have to pass. */
export function makeFolder(path: string, mode: number): void {
  if (mkdirSync(path, { recursive: true, mode }) !== undefined) chmodSync(path, mode);
}

export function outputOf(program: string, args: readonly string[], input = "", env: NodeJS.ProcessEnv = {}): Promise<string> {
  const details = { next: "check that Samba 4.17 or later is installed, and that the directory of --state can be written" };
  return new Promise((resolve, reject) => {
    const options = { cwd: "/", timeout: 60_000, maxBuffer: 256 << 20, env: { ...process.env, ...env } };
    const child = execFile(programPath(program), args, options, (cause, stdout, stderr) => {
      if (cause === null) resolve(stdout);
      else
        reject(new CfsError("IO", `${program} has failed: ${((stderr + stdout).trim() || cause.message).slice(-500)}`, { cause, details }));
    });
    // The exit code tells why a program has not read its input.
    child.stdin?.on("error", () => undefined).end(input);
  });
}

export class Samba {
  readonly #directory: string;
  readonly #configPath: string;

  constructor(directory: string) {
    this.#directory = directory;
    this.#configPath = join(directory, "smb.conf");
  }

  get configFlag(): string {
    return `--configfile=${this.#configPath}`;
  }

  get arguments(): readonly string[] {
    return [this.configFlag, `--log-basename=${join(this.#directory, "log")}`];
  }

  /** All programs of a member share the file `secrets`, which has the password of the machine. */
  async configure(sections: Sections, secrets?: string): Promise<void> {
    makeFolder(this.#directory, 0o755);
    for (const [name, mode] of Object.entries(sambaFolders)) makeFolder(join(this.#directory, name), mode);
    if (secrets !== undefined) symlinkSync(secrets, join(this.#directory, "private/secrets.tdb"));
    writeFileSync(this.#configPath, configText(sections));
    chmodSync(this.#configPath, 0o644);
    await this.run("net", ["setlocalsid", machineSid]);
  }

  run(program: string, args: readonly string[], input?: string): Promise<string> {
    return outputOf(program, [...this.arguments, ...args], input);
  }

  /** Null if the daemon has ended, also if another process has its number now. */
  pidOf(daemon: string): number | null {
    try {
      const pid = Number.parseInt(readFileSync(join(this.#directory, "lock", `${daemon}.pid`), "utf8"));
      return readFileSync(`/proc/${pid}/cmdline`, "utf8").includes(this.#configPath) ? pid : null;
    } catch (reason) {
      if (["ENOENT", "ENOTDIR", "ESRCH"].includes((reason as NodeJS.ErrnoException).code ?? "")) return null;
      throw reason;
    }
  }
}
