/** One `cfs server` process on a host of its own, with one drive. */
import { spawn } from "node:child_process";
import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { programArguments, tail } from "@cfs/testkit";
import type { TestDrive } from "@cfs/testkit";
import type { Host } from "./network.ts";

export const thisProgram: readonly string[] = [process.execPath, ...programArguments([])];

export class Server {
  readonly host: Host;
  readonly drive: TestDrive;
  readonly logPath: string;
  /** Tests change it between two starts. */
  readonly environment: NodeJS.ProcessEnv;
  /** Another release, if a test sets it. */
  program: readonly string[] = thisProgram;
  #child: ChildProcess | null = null;
  #isWanted = false;

  constructor(host: Host, drive: TestDrive, environment: NodeJS.ProcessEnv) {
    this.host = host;
    this.drive = drive;
    this.logPath = `${drive.path}.log`;
    this.environment = environment;
  }

  get address(): string {
    return `${this.host.address}:9400`;
  }

  get isRunning(): boolean {
    return this.#child !== null && this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** The process has ended although no test ended it. */
  get hasCrashed(): boolean {
    return this.#isWanted && !this.isRunning;
  }

  /** The number of the node in its cluster. */
  get number(): number {
    return Number([...this.logged("running"), ...this.logged("serving")][0]?.["node"]);
  }

  /** Resolves when the server reports that it runs. */
  async start(command: readonly string[] = ["start"]): Promise<void> {
    const flags = ["--data", this.drive.path, "--listen", "0.0.0.0:9400", "--advertise", this.address];
    const log = openSync(this.logPath, "a");
    const words = this.host.enter([...this.program, "server", ...command, ...flags]);
    const child = spawn("nsenter", words, { env: this.environment, stdio: ["ignore", "pipe", log], cwd: "/" });
    closeSync(log);
    this.#child = child;
    await new Promise((resolve, reject) => {
      child.stdout?.on("data", resolve);
      child.once("exit", (code) => reject(new Error(`${this.address} ended with ${code} at its start:\n${tail(this.logPath, 5)}`)));
    });
    this.#isWanted = true;
  }

  /** For a server that ends by itself, during its start or soon after. Returns its last words. */
  async startAndFail(): Promise<string> {
    await Promise.allSettled([this.start()]);
    this.#isWanted = false;
    if (this.#child !== null && this.isRunning) await once(this.#child, "exit");
    return tail(this.logPath, 10);
  }

  signal(name: NodeJS.Signals): void {
    this.#child?.kill(name);
  }

  /** Resolves with the exit code when the process is gone. */
  async end(name: NodeJS.Signals): Promise<number | null> {
    const child = this.#child;
    if (child === null || !this.isRunning) throw new Error(`${this.address} does not run`);
    this.#isWanted = false;
    child.kill(name);
    await once(child, "exit");
    return child.exitCode;
  }

  /** Returns the complete lines of the log that have this message. */
  logged(message: string): readonly Readonly<Record<string, string | number>>[] {
    const lines = readFileSync(this.logPath, "utf8").split("\n").slice(0, -1);
    return lines.filter((line) => line.includes(`:"${message}"`)).map((line) => JSON.parse(line) as Record<string, string | number>);
  }

  /** Runs a command of cfs beside the server, as its operator does. */
  async cfs<Result>(...args: string[]): Promise<Result> {
    return JSON.parse(await this.host.must([...this.program, ...args, "--json"], this.environment)) as Result;
  }
}
