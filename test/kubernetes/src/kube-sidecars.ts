/**
 * Builds the standard sidecars of CSI drivers from their Go modules, once for each checkout. That
 * takes minutes. They share one build, so that the client of Kubernetes is compiled only once.
 */
import { mkdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "@cfs/testkit";

const owner = "github.com/kubernetes-csi";
const definitions = "external-snapshotter/client/v8";
const modules = [
  "external-provisioner/v6@v6.4.1",
  "external-resizer/v2@v2.3.1",
  "external-snapshotter/v8@v8.7.1",
  `${definitions}@v8.7.0`,
  "node-driver-registrar@v1.3.1-0.20261123145223-94d9281501c9",
];
const commands = [
  "external-provisioner/v6/cmd/csi-provisioner",
  "external-resizer/v2/cmd/csi-resizer",
  "external-snapshotter/v8/cmd/csi-snapshotter",
  "external-snapshotter/v8/cmd/snapshot-controller",
  "node-driver-registrar/cmd/csi-node-driver-registrar",
];
/** Without optimisation the compiler needs half the time. */
const script = `set -e
[ "$(cat stamp 2>/dev/null)" = "$0" ] && exit
rm -f go.mod go.sum && go mod init sidecars
go mod edit ${modules.map((module) => `-require=${owner}/${module}`).join(" ")}
go build -gcflags='all=-N -l' -ldflags='-s -w' -o bin/ ${commands.map((command) => `${owner}/${command}`).join(" ")}
go list -m -f '{{.Dir}}/config/crd' ${owner}/${definitions} >definitions
echo "$0" >stamp`;

export interface Sidecars {
  /** The folder of the programs. */
  readonly programs: string;
  /** The folder with the definitions of VolumeSnapshot and its kin. */
  readonly definitions: string;
}

export async function buildSidecars(): Promise<Sidecars> {
  const cwd = join(import.meta.dirname, "../../../.toolchain/csi-sidecars");
  mkdirSync(cwd, { recursive: true });
  const env = { ...process.env, CGO_ENABLED: "0", GOFLAGS: "-mod=mod" };
  const { code, stderr } = await run("flock", ["lock", "sh", "-c", script, modules.join(" ")], { cwd, env, timeoutMs: 1_500_000 });
  if (code !== 0) throw new Error(`the sidecars need Go 1.26 and its modules: ${stderr.slice(-2_000)}`);
  return { programs: join(cwd, "bin"), definitions: readFileSync(join(cwd, "definitions"), "utf8").trim() };
}
