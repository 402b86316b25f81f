/**
 * Makes the folder `library` of the npm package. It runs in the user's own Node, so it is plain ES
 * modules, without the loader and its code cache. It uses no file of the program.
 *
 * `node scripts/package/node-library.ts DIR [ARCHITECTURE VERSION]` takes seconds. DIR is then a
 * package of the library alone, for tests. The format `npm` adds its own manifest.
 */
import { cpSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { rolldown } from "rolldown";
import type { OutputChunk, Plugin } from "rolldown";
import { isolatedDeclarationSync } from "rolldown/experimental";
import { architecturesOf, ownArchitecture } from "./architectures.ts";
import { withOwnFiles } from "./bundle.ts";
import { addClientAddon } from "./node-library-addon.ts";
import { PackageProblem, put, root, textOf, thisRelease } from "./tools.ts";

const entries: Readonly<Record<string, string>> = {
  index: "packages/library/src/index.ts",
  protocol: "packages/library/src/protocol/index.ts",
  store: "packages/nfs/src/module/index.ts",
};
const nodeMin = 24;
const intro = 'const cfsRoot = new globalThis.URL("./", import.meta.url).href;';

/** An old Node would fail with a riddle while it links an import, before any check has run. */
function starterOf({ exports, fileName }: OutputChunk): string {
  return `import { createRequire } from "node:module";
if (parseInt(process.versions.node) < ${nodeMin}) throw new Error("the library of cfs needs Node ${nodeMin} or later, and this is " + process.version);
export const { ${exports.join(", ")} } = createRequire(import.meta.url)("./${fileName}");
`;
}

const typesOf = (source: string): string => `types/${source.replace(/\.ts$/, ".d.mts")}`;

/** For the manifest of the package. */
export const libraryExports: Readonly<Record<string, object>> = Object.fromEntries(
  Object.entries(entries).map(([name, source]) => [
    name === "index" ? "." : `./${name}`,
    { types: `./library/${typesOf(source)}`, default: `./library/${name}.mjs` },
  ]),
);

/** By source. It fails if a public type names a private package. */
export function declarations(): Map<string, string> {
  const texts = new Map(Object.values(entries).map((source) => [source, ""]));
  for (const source of texts.keys()) {
    const { code, errors } = isolatedDeclarationSync(source, textOf(source));
    if (errors.length > 0) throw new PackageProblem(`${source} has no declarations: ${errors[0]?.message}`);
    const text = code.replaceAll(/ from "(?!node:)([^"]+)";/g, (_, target: string) => {
      if (!target.endsWith("api.ts")) throw new PackageProblem(`the public types of ${source} use ${target}, which is private`);
      const path = join(dirname(source), target);
      texts.set(path, texts.get(path) ?? "");
      return ` from "${target.replace(/\.ts$/, ".mjs")}";`;
    });
    texts.set(source, text);
  }
  return texts;
}

async function addModules(folder: string): Promise<void> {
  const files = new Set<string>();
  const ownFiles: Plugin = {
    name: "own-files",
    transform: (code, id) =>
      id.endsWith(".ts") && code.includes("import.meta") ? withOwnFiles(code, relative(root, id), (file) => files.add(file)) : null,
  };
  await using build = await rolldown({
    cwd: root,
    input: Object.fromEntries(Object.entries(entries).map(([name, source]) => [name, join(root, source)])),
    platform: "node",
    tsconfig: false,
    resolve: { conditionNames: ["cfs-source", "node", "default"] },
    transform: { target: `node${nodeMin}` },
    plugins: [ownFiles],
    onLog(_, { code, message }) {
      if (code === "UNRESOLVED_IMPORT") throw new PackageProblem(message);
    },
  });
  const names = { entryFileNames: "[name]-[hash].mjs", chunkFileNames: "[name]-[hash].mjs" };
  const { output } = await build.write({ dir: folder, format: "esm", keepNames: true, comments: false, intro, ...names });
  for (const chunk of output) if (chunk.type === "chunk" && chunk.isEntry) put(join(folder, `${chunk.name}.mjs`), starterOf(chunk));
  for (const [source, text] of declarations()) put(join(folder, typesOf(source)), `/// <reference types="node" />\n${text}`);
  cpSync(join(root, "packages/library/examples"), join(folder, "examples"), {
    recursive: true,
    filter: (path) => !path.endsWith(".json"),
  });
  for (const path of files)
    if (path.startsWith("packages/") && !path.endsWith(".ts")) cpSync(join(root, path), join(folder, path), { recursive: true });
}

if (import.meta.main) {
  const [target, name = ownArchitecture.name, version = thisRelease().version] = process.argv.slice(2);
  if (target === undefined || target.startsWith("-")) throw new PackageProblem("use: node scripts/package/node-library.ts DIR");
  const [folder, [architecture = ownArchitecture]] = [resolve(target, "library"), architecturesOf(name)];
  await addModules(folder);
  addClientAddon(join(folder, "native"), architecture);
  put(join(folder, "package.json"), JSON.stringify({ version }));
  put(resolve(target, "package.json"), JSON.stringify({ name: "cfs", version, license: "MIT", private: true, exports: libraryExports }));
}
