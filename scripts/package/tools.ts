/** What the steps of packaging share: the checkout, what it is a build of, and other programs. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

export const root: string = join(import.meta.dirname, "../..");

/** A problem that the person at the keyboard can solve. */
export class PackageProblem extends Error {}

interface ToolOptions {
  readonly cwd?: string;
  readonly input?: string;
  /** More variables than those of this process. */
  readonly env?: Readonly<Record<string, string>>;
}

/** Runs a program to its end, and returns its output. */
export function tool(program: string, args: readonly string[], options: ToolOptions = {}): string {
  const env = { ...process.env, ...options.env, LC_ALL: "C" };
  const { status, error, stdout, stderr } = spawnSync(program, args, { ...options, env, encoding: "utf8", maxBuffer: 1 << 30 });
  if (error !== undefined) throw new PackageProblem(`cannot run ${program}: ${error.message}`);
  if (status !== 0) throw new PackageProblem(`${program} ${args.join(" ")} failed:\n${stdout}${stderr}`);
  return stdout;
}

/** `packages`: Debian's packages that bring the program. */
export function needTool(program: string, packages: string): void {
  if (spawnSync(program, ["--version"], { stdio: "ignore" }).error === undefined) return;
  throw new PackageProblem(`${program} is missing\n  Run: sudo apt-get install --no-install-recommends ${packages}`);
}

/** With these, a tar file does not depend on who has made it and when. */
export function tarFlags(date: Date, owner = 0): string[] {
  return ["--sort=name", `--owner=${owner}`, `--group=${owner}`, "--numeric-owner", `--mtime=${date.toISOString()}`];
}

export function put(path: string, content: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, content, { mode });
}

export function textOf(path: string): string {
  return readFileSync(join(root, path), "utf8");
}

export interface Release {
  readonly version: string;
  readonly description: string;
  /** Undefined where the sources are no git checkout. */
  readonly commit: string | undefined;
  /** The time of the commit, for all dates in the packages. */
  readonly date: Date;
}

export function thisRelease(): Release {
  const { version, description } = JSON.parse(textOf("package.json")) as Release;
  const { status, stdout } = spawnSync("git", ["--git-dir", join(root, ".git"), "log", "-1", "--format=%H %cI"], { encoding: "utf8" });
  const [commit, date] = status === 0 ? stdout.trim().split(" ") : [];
  return { version, description, commit, date: new Date(date ?? Date.now()) };
}
