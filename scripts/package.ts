/**
 * `npm run package` after the set-up: builds the packages and their checksums.
 * docs/operating/packages.md has the options. A file appears in the output only when it is whole.
 */
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { architecturesOf, ownArchitecture } from "./package/architectures.ts";
import { formats } from "./package/formats.ts";
import type { Order } from "./package/formats.ts";
import { image } from "./package/image.ts";
import { checkCrossTools, machineCodeFor } from "./package/machine-code.ts";
import { makeProgram } from "./package/program.ts";
import { PackageProblem, put, root, thisRelease, tool } from "./package/tools.ts";
import { makeTree } from "./package/tree.ts";
import { wheel } from "./package/wheel.ts";

const names = [...Object.keys(formats), "image", "wheel"];
const usage = `npm run package -- [${names.join("|")}]… [--arch amd64|arm64|all] [--out DIR] [--fast] [--version VERSION] [--local DIR]`;
const text = { type: "string" } as const;
const options = { arch: text, out: text, fast: { type: "boolean" }, version: text, local: text } as const;

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const unknown = positionals.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new PackageProblem(`there is no format "${unknown}"\n  Use: ${usage}`);
  const release = { ...thisRelease(), ...(values.version === undefined ? {} : { version: values.version }) };
  if (!/^\d+\.\d+\.\d+$/.test(release.version)) throw new PackageProblem(`a version has the form 1.2.3, not "${release.version}"`);
  process.umask(0o022);
  if (values.local !== undefined) {
    if (values.arch !== undefined) throw new PackageProblem("--local builds for this machine, so it takes no --arch");
    await makeProgram(resolve(values.local), release, machineCodeFor(ownArchitecture));
    return;
  }
  const architectures = positionals.join() === "wheel" ? [] : architecturesOf(values.arch);
  for (const architecture of architectures) checkCrossTools(architecture);
  const out = resolve(values.out ?? join(root, "dist"));
  mkdirSync(out, { recursive: true });
  const scratch = mkdtempSync(join(out, ".work-"));
  try {
    const publish = (work: string, name: string): void => {
      renameSync(join(work, name), join(out, name));
      console.log(join(out, name));
    };
    const isWanted = (format: string): boolean => positionals.length === 0 || positionals.includes(format);
    const forImage: Order[] = [];
    for (const architecture of architectures) {
      const tree = join(scratch, architecture.name, "tree");
      const orderOf = (format: string): Order => ({
        ...release,
        architecture,
        tree,
        work: join(tree, "..", format),
        isFast: values.fast === true,
      });
      await makeTree(tree, release, architecture);
      for (const [format, make] of Object.entries(formats)) if (isWanted(format)) publish(orderOf(format).work, make(orderOf(format)));
      forImage.push(orderOf("image"));
    }
    if (isWanted("image")) publish(scratch, image(forImage, release, scratch));
    if (isWanted("wheel")) publish(scratch, wheel(scratch, release.version));
    const packages = readdirSync(out).filter((name) => /^cfs.*\.(gz|tar|tgz|deb|rpm|whl)$/.test(name));
    put(join(out, "SHA256SUMS"), tool("sha256sum", packages, { cwd: out }));
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

try {
  await main();
} catch (reason) {
  const isUsage = String((reason as NodeJS.ErrnoException).code).startsWith("ERR_PARSE_ARGS");
  if (!(reason instanceof PackageProblem) && !isUsage) throw reason;
  console.error(`cfs package: ${(reason as Error).message}${isUsage ? `\n  Use: ${usage}` : ""}`);
  process.exitCode = 1;
}
