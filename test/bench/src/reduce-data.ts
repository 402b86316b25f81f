/**
 * Makes the test data of reduce.ts with npm and pip: successive versions of three packages,
 * unpacked and as tar files, and ext4 images of the first, the middle and the last version. Nothing
 * of the packages is run.
 */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";

interface Package {
  readonly name: string;
  readonly client: "npm" | "pip";
  readonly versions: string;
}

export const versionsMax = 10;
const packages: readonly Package[] = [
  { name: "webpack", client: "npm", versions: "5.90.0 5.90.1 5.90.2 5.90.3 5.91.0 5.92.0 5.92.1 5.93.0 5.94.0 5.95.0" },
  { name: "prettier", client: "npm", versions: "3.2.0 3.2.1 3.2.2 3.2.3 3.2.4 3.2.5 3.3.0 3.3.1 3.3.2 3.3.3" },
  { name: "sqlalchemy", client: "pip", versions: "2.0.27 2.0.28 2.0.29 2.0.30 2.0.31 2.0.32 2.0.33 2.0.34 2.0.35 2.0.36" },
];
const wheelFlags = ["--no-deps", "--only-binary=:all:", "--platform=manylinux2014_x86_64", "--python-version=3.11"];

function run(cwd: string, program: string, ...args: string[]): void {
  execFileSync(program, args, { cwd, stdio: ["ignore", "ignore", "inherit"] });
}

function unpack({ name, client, versions }: Package, index: number, directory: string): void {
  const version = versions.split(" ")[index];
  mkdirSync(directory, { recursive: true });
  if (client === "npm") run(directory, "npm", "pack", "--silent", "--ignore-scripts", `${name}@${version}`);
  else run(directory, "python3", "-m", "pip", "download", "--quiet", ...wheelFlags, `${name}==${version}`);
  const [archive = ""] = readdirSync(directory);
  if (client === "npm") run(directory, "tar", "-xf", archive, "--strip-components=1");
  else run(directory, "python3", "-m", "zipfile", "-e", archive, ".");
  rmSync(join(directory, archive));
}

/** The directory of one version. It is made only once. */
export function versionIn(top: string, index: number): string {
  const [directory, draft] = [join(top, `v${index}`), join(top, "draft")];
  if (existsSync(directory)) return directory;
  rmSync(draft, { recursive: true, force: true });
  for (const one of packages) {
    unpack(one, index, join(draft, "tree", one.name));
    run(draft, "tar", "--sort=name", "-C", "tree", "-cf", `${one.name}.tar`, one.name);
  }
  if ([0, versionsMax / 2, versionsMax - 1].includes(index))
    run(draft, "mke2fs", "-q", "-t", "ext4", "-b", "4096", "-d", "tree", "disk.img", "48M");
  renameSync(draft, directory);
  return directory;
}
