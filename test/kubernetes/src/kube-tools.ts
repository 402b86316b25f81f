/** Gets Helm, etcd and the programs of Kubernetes from conda-forge, once for each checkout. */
import { execFileSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";

const release = "1.34.3";
const packages = [...["server", "node", "client"].map((part) => `kubernetes-${part}=${release}`), "etcd=3.4.16", "kubernetes-helm=4.2.0"];
const script = `[ "$(cat "$0/stamp" 2>/dev/null)" = "$*" ] && exit
rm -rf "$0" && micromamba create --quiet --yes --prefix "$0" --override-channels -c conda-forge "$@" && echo "$*" >"$0/stamp"`;

/** The folder of the programs. Several test files may ask at once. */
export function kubernetesTools(): string {
  const toolchain = join(import.meta.dirname, "../../../.toolchain");
  const prefix = join(toolchain, "kubernetes");
  mkdirSync(toolchain, { recursive: true });
  execFileSync("flock", [`${prefix}.lock`, "sh", "-c", script, prefix, ...packages], { stdio: ["ignore", "ignore", "inherit"] });
  return join(prefix, "bin");
}
