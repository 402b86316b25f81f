/** The tree that all packages contain. It is laid out like /usr, and works from any place. */
import { cpSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { referencePage } from "@cfs/cli";
import type { Architecture } from "./architectures.ts";
import { describedCommands } from "./commands.ts";
import { completions } from "./completions.ts";
import { addLibraries } from "./libraries.ts";
import { licenceText } from "./licences.ts";
import { machineCodeFor } from "./machine-code.ts";
import { manualPages } from "./manual.ts";
import { makeProgram } from "./program.ts";
import { checkSymbols } from "./symbols.ts";
import { put, root, textOf, tool } from "./tools.ts";
import type { Release } from "./tools.ts";

export function gzipped(text: string): Uint8Array {
  return gzipSync(text, { level: 9 });
}

function addDocuments(share: string, release: Release): void {
  const commands = describedCommands();
  for (const [name, text] of manualPages(commands, release)) put(join(share, "man/man1", `${name}.gz`), gzipped(text));
  const { bash, zsh, fish } = completions(commands);
  put(join(share, "bash-completion/completions/cfs"), bash);
  put(join(share, "zsh/site-functions/_cfs"), zsh);
  put(join(share, "fish/vendor_completions.d/cfs.fish"), fish);
  put(join(share, "doc/cfs/NEWS.gz"), gzipped(textOf("CHANGELOG.md")));
  put(join(share, "doc/cfs/reference.md"), referencePage(commands));
  cpSync(join(root, "docs/operating"), join(share, "doc/cfs/operating"), { recursive: true });
}

export async function makeTree(tree: string, release: Release, architecture: Architecture): Promise<void> {
  const program = join(tree, "lib/cfs");
  const code = machineCodeFor(architecture);
  const bundled = await makeProgram(program, release, code);
  const libraries = addLibraries(program, architecture);
  checkSymbols(program, architecture);
  put(join(tree, "share/doc/cfs/licences.txt"), licenceText(bundled, code, libraries));
  addDocuments(join(tree, "share"), release);
  for (const unit of readdirSync(join(root, "deploy")).filter((name) => /\.(?:service|target|timer|path)$/.test(name)))
    put(join(tree, "lib/systemd/system", unit), textOf(`deploy/${unit}`));
  for (const name of ["prometheus", "grafana"]) cpSync(join(root, "deploy", name), join(tree, "share/cfs", name), { recursive: true });
  for (const name of ["mount.fuse", "umount.fuse", "mount.fuseblk", "umount.fuseblk"])
    put(join(tree, `sbin/${name}.cfs`), textOf("deploy/mount.fuse.cfs"), 0o755);
  // No link: SELinux gives all below lib/ the type lib_t, and a unit that ran it would stay in
  // init_t.
  put(join(tree, "bin/cfs"), textOf("cfs"), 0o755);
  // Whatever the modes in the checkout and in conda-forge were.
  tool("chmod", ["-R", "u=rwX,go=rX", tree]);
  tool("sh", ["-c", "chmod 644 lib/* native/* && chmod 755 native/cfs-supervisor"], { cwd: program });
}
