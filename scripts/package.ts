/**
 * `npm run package` after the set-up: builds the packages and their checksums.
 * docs/operating/packages.md has the options. A file appears in the output only when it is whole.
 */
import { mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { ownArchitecture } from "./package/architectures.ts";
import { formats } from "./package/formats.ts";
import { image } from "./package/image.ts";
import { makeProgram } from "./package/program.ts";
import { PackageProblem, put, root, thisRelease, tool } from "./package/tools.ts";
import { makeTree } from "./package/tree.ts";

const names = [...Object.keys(formats), "image"];
const usage = `npm run package -- [${names.join("|")}]… [--out DIR] [--fast] [--version VERSION] [--local DIR]`;
const options = { out: { type: "string" }, fast: { type: "boolean" }, version: { type: "string" }, local: { type: "string" } } as const;

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({ options, allowPositionals: true });
  const unknown = positionals.find((name) => !names.includes(name));
  if (unknown !== undefined) throw new PackageProblem(`there is no format "${unknown}"\n  Use: ${usage}`);
  const release = { ...thisRelease(), ...(values.version === undefined ? {} : { version: values.version }) };
  if (!/^\d+\.\d+\.\d+$/.test(release.version)) throw new PackageProblem(`a version has the form 1.2.3, not "${release.version}"`);
  process.umask(0o022);
  if (values.local !== undefined) {
    await makeProgram(resolve(values.local), release);
    return;
  }
  const out = resolve(values.out ?? join(root, "dist"));
  mkdirSync(out, { recursive: true });
  const scratch = mkdtempSync(join(out, ".work-"));
  try {
    const tree = join(scratch, "tree");
    await makeTree(tree, release);
    for (const [format, make] of Object.entries({ ...formats, image: (order: Parameters<typeof image>[0][0]) => image([order]) })) {
      if (positionals.length > 0 && !positionals.includes(format)) continue;
      const work = join(scratch, format);
      const name = make({ ...release, architecture: ownArchitecture, tree, work, isFast: values.fast === true });
      renameSync(join(work, name), join(out, name));
      console.log(join(out, name));
    }
    const packages = readdirSync(out).filter((name) => /^cfs.*\.(gz|tar|tgz|deb|rpm)$/.test(name));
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
