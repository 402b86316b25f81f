/** Images of one static program each, since no registry can be reached. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";

/** Holds the namespaces of a pod. */
export function pauseProgram(folder: string): string {
  const path = join(folder, "pause");
  const input = "#include <signal.h>\n#include <unistd.h>\nint main(void) { signal(SIGTERM, _exit); for (;;) pause(); }";
  execFileSync("cc", ["-static", "-x", "c", "-o", path, "-"], { input });
  return path;
}

/** Returns the path of an archive in the form of `docker save`. */
export function programImage(folder: string, name: string, program: string): string {
  const work = mkdtempSync(join(folder, "image-"));
  execFileSync("tar", ["-cf", join(work, "layer.tar"), "-C", dirname(program), basename(program)]);
  const digest = createHash("sha256")
    .update(readFileSync(join(work, "layer.tar")))
    .digest("hex");
  const config = {
    architecture: process.arch === "x64" ? "amd64" : process.arch,
    os: "linux",
    config: { Entrypoint: [`/${basename(program)}`] },
    rootfs: { type: "layers", diff_ids: [`sha256:${digest}`] },
  };
  writeFileSync(join(work, "config.json"), JSON.stringify(config));
  writeFileSync(join(work, "manifest.json"), JSON.stringify([{ Config: "config.json", RepoTags: [name], Layers: ["layer.tar"] }]));
  execFileSync("tar", ["-cf", "image.tar", "manifest.json", "config.json", "layer.tar"], { cwd: work });
  return join(work, "image.tar");
}
