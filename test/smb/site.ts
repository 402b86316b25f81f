/** A server, a mount and SMB gateways in a network of their own, where they can have port 445. */
import { chownSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { programArguments, run, whyNoMounts } from "@cfs/testkit";
import type { CommandResult } from "@cfs/testkit";
import type { Service } from "../nfs/site.ts";
import { S3Site } from "../s3/site.ts";

/** Accounts that each Debian has, so that the tests make none. */
export const owner = { name: "daemon", uid: 1 };
export const other = { name: "bin", uid: 2 };
export const password = "only för tests";
export const as = ({ name }: { readonly name: string }): string[] => ["-U", `${name}%${password}`];

export function whyNoSamba(): string | null {
  const isInstalled = ["/usr/sbin/smbd", "/usr/bin/smbclient", "/usr/bin/smbtorture"].every((path) => existsSync(path));
  return whyNoMounts() ?? (isInstalled ? null : "it needs samba, samba-vfs-modules, smbclient and samba-testsuite");
}

export class SmbSite extends S3Site {
  /** The shared directory, on another mount than that of the gateway. */
  readonly team: string = join(this.base, "mnt/team");
  readonly #command = ["gateway", "smb", "--state", join(this.base, "smb state")];
  readonly #clientConfig = join(this.base, "client.conf");

  async open(): Promise<void> {
    Object.assign(this.env, { CFS_SMB_RUN_DIR: this.directory("run"), KRB5_CONFIG: "/dev/null", LC_ALL: "C.UTF-8" });
    const folders = ["private dir", "lock dir", "state directory", "cache directory"].map((key) => `${key} = ${this.directory("client")}`);
    writeFileSync(this.#clientConfig, `[global]\n${folders.join("\n")}\n`);
    await this.isolate();
    await Promise.all([this.cluster().then(() => this.mount()), this.addUser(owner.name)]);
    mkdirSync(this.team);
    chownSync(this.team, owner.uid, owner.uid);
  }

  /** `cfs gateway smb`, with this input. */
  command(words: readonly string[], input = ""): Promise<CommandResult> {
    return this.run("sh", "-c", 'printf %s "$0" | "$@"', input, process.execPath, ...programArguments([...this.#command, ...words]));
  }

  async addUser(name: string, input = `${password}\n`): Promise<void> {
    const { code, stderr } = await this.command(["user", "add", name], input);
    if (code !== 0) throw new Error(stderr);
  }

  smb(...flags: string[]): Promise<Service> {
    return this.start([...this.#command, "/team", "--server", this.address, "--json", ...flags], 445);
  }

  /** Samba on the local disk at 127.0.0.9, with the settings of the gateway at 127.0.0.1. */
  async reference(): Promise<void> {
    const [from, to] = [join(this.base, "run/127.0.0.1-445"), this.directory("disk")];
    for (const name of ["private", "lock", "log"]) this.directory(`disk/samba/${name}`);
    chownSync(this.directory("disk/share"), owner.uid, owner.uid);
    const config = readFileSync(join(from, "samba/smb.conf"), "utf8").replaceAll(from, to).replace("127.0.0.1/", "127.0.0.9/");
    writeFileSync(join(to, "smb.conf"), config.replaceAll(/ cfs-samba-vfs|kernel share modes.*/g, ""));
    const flags = ["--foreground", "--no-process-group", "--debug-stdout"];
    const smbd = await this.service(["/usr/sbin/smbd", "-s", join(to, "smb.conf"), "-l", join(to, "samba/log"), ...flags], 445);
    for (let count = 0; (await this.must("ss", "-Hltn", "src", "127.0.0.9")) === ""; count++) {
      if (count === 600) throw new Error(`Samba has not started: ${smbd.output}`);
      await delay(100);
    }
  }

  /** The first words of a client program of Samba. */
  tool(program: string, host = "127.0.0.1"): string[] {
    return [program, `--configfile=${this.#clientConfig}`, `//${host}/team`];
  }

  /** All that smbclient prints. */
  async client(commands: string, flags: readonly string[] = as(owner), host?: string): Promise<string> {
    const { stdout, stderr } = await this.run(...this.tool("smbclient", host), ...flags, "-c", commands);
    return stdout + stderr;
  }

  /** A client that stays, and has answered. */
  stayingClient(commands: string): Promise<Service> {
    return this.service(["stdbuf", "-oL", ...this.tool("smbclient"), ...as(owner), "-c", `pwd; ${commands}`], 0);
  }

  /** The names of the cases, each with "success", "failure", "error" or "skip". */
  async torture(group: string, host: string): Promise<{ readonly results: Record<string, string>; readonly output: string }> {
    const flags = ["--seed=1", "--format=subunit", `--basedir=${this.directory("client")}`];
    const words = [...this.tool("smbtorture", host), ...as(owner), ...flags, ...group.split(" ")];
    const { stdout, stderr } = await run("nsenter", [`--net=/run/netns/${basename(this.base)}`, ...words], {
      env: this.env,
      timeoutMs: 900_000,
    });
    const found = [...stdout.matchAll(/^(success|failure|error|skip): (.*?)(?: \[)?$/gm)];
    return { results: Object.fromEntries(found.map(([, result = "", name = ""]) => [name, result])), output: stdout + stderr };
  }

  async metric(name: string): Promise<number> {
    const script = 'exec 3<>/dev/tcp/127.0.0.1/9445; printf "GET /metrics HTTP/1.0\\r\\n\\r\\n" >&3; cat <&3';
    const lines = (await this.must("bash", "-c", script)).split("\n");
    return Number(lines.find((line) => line.startsWith(name))?.replace(/.* /, ""));
  }
}
