/**
 * A modelled hard disk for real servers: ext4 on a loop device, whose file seeking-disk.c serves.
 * So the journal of ext4 seeks too. It needs root, FUSE and loop devices.
 */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, rmdirSync, truncateSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildC } from "../posix/c-program.ts";
import { testbedVariable } from "./janitor.ts";

const sizeBytes = 8 * 2 ** 30;

/** `path` lies directly in the directory of a testbed, whose janitor takes the disk away. */
export async function mountSeekingDisk(path: string): Promise<void> {
  const program = buildC({ name: "seeking-disk", sources: [join(import.meta.dirname, "seeking-disk.c")] });
  const image = `${path}.image`;
  writeFileSync(image, "");
  truncateSync(image, sizeBytes);
  execFileSync("mkfs.ext4", ["-q", "-T", "largefile", "-E", "lazy_journal_init=1", image]);
  const child = spawn(program, [image], { env: { [testbedVariable]: dirname(path) }, stdio: ["ignore", "pipe", "inherit"] });
  await Promise.race([once(child.stdout, "data"), once(child, "exit")]);
  if (child.exitCode !== null) throw new Error(`the modelled disk at ${path} did not start; it needs root and /dev/fuse`);
  mkdirSync(path, { recursive: true });
  execFileSync("mount", ["-t", "ext4", "-o", "loop,noatime,noinit_itable", image, path]);
  rmdirSync(join(path, "lost+found"));
}
