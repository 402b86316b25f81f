/**
 * Bundles the sources into chunks of CommonJS. A command loads only the chunks that it imports.
 *
 * A package has the layout of a checkout, so code finds its files in one way in both:
 * `new URL("relative/path", import.meta.url)`. A TypeScript file that is named so becomes an entry
 * point for a process or thread. Any other file or folder is shipped at the same place.
 */
import { dirname, join, relative } from "node:path";
import { rolldown } from "rolldown";
import type { OutputChunk, Plugin } from "rolldown";
import { buildDashboard } from "./dashboard.ts";
import { duckdbPlugin } from "./duckdb.ts";
import { PackageProblem, root } from "./tools.ts";

export interface Bundle {
  readonly chunks: readonly OutputChunk[];
  /** The chunk of each entry point. All paths are relative to the checkout. */
  readonly entries: Readonly<Record<string, string>>;
  readonly files: readonly string[];
  /** All that the chunks and the dashboard were made of. */
  readonly moduleIds: readonly string[];
}

const main = "packages/cli/src/main.ts";
const onlyForCheckouts = "packages/cli/src/resolve-hook.ts";
const ownFile = /new URL\(\s*"([^"]+)",\s*import\.meta\.url,?\s*\)/g;

/** The small file that starts an entry point. */
export function starterOf(path: string): string {
  return path.replace(/\.ts$/, ".cjs");
}

/** Keeps each line where it is, so that the source map stays right. */
export function withOwnFiles(code: string, path: string, found: (target: string) => void): string {
  if (/import\.meta(?!\.url\b)|,\s*import\.meta\.url/.test(code.replaceAll(ownFile, "")))
    throw new PackageProblem(`${path} finds a file in a way that no package has; write: new URL("PATH", import.meta.url)`);
  return code
    .replaceAll(ownFile, (whole, target: string) => {
      found(join(dirname(path), target));
      return whole.replace(target, starterOf(target));
    })
    .replaceAll("import.meta.url", `(cfsRoot+"${path}")`);
}

function ownFilesPlugin(entries: Set<string>, files: Set<string>): Plugin {
  return {
    name: "own-files",
    transform(code, id) {
      const path = relative(root, id);
      if (!path.endsWith(".ts") || !code.includes("import.meta")) return null;
      if (path === onlyForCheckouts) return { code: "export {};", map: null };
      const found = (target: string): void => {
        if (!target.endsWith(".ts")) files.add(target);
        else if (!entries.has(target)) {
          entries.add(target);
          this.emitFile({ type: "chunk", id: join(root, target) });
        }
      };
      return { code: withOwnFiles(code, path, found), map: null };
    },
  };
}

export async function bundle(): Promise<Bundle> {
  const [entries, files] = [new Set([main]), new Set<string>()];
  await using build = await rolldown({
    cwd: root,
    input: join(root, main),
    platform: "node",
    tsconfig: false,
    resolve: { conditionNames: ["cfs-source", "node", "default"] },
    plugins: [duckdbPlugin(), ownFilesPlugin(entries, files)],
    onLog(_, { code, message }) {
      if (code === "UNRESOLVED_IMPORT" || code === "EMPTY_IMPORT_META") throw new PackageProblem(message);
    },
  });
  const { output } = await build.generate({
    dir: root,
    format: "cjs",
    strict: true,
    keepNames: true,
    comments: false,
    dynamicImportInCjs: false,
    sourcemap: "hidden",
    entryFileNames: "[name]-[hash].js",
  });
  const chunks = output.filter((each) => each.type === "chunk");
  const chunkOf = (path: string): string => {
    const chunk = chunks.find(({ facadeModuleId }) => facadeModuleId === join(root, path));
    if (chunk === undefined) throw new PackageProblem(`the bundler made no chunk for ${path}`);
    return chunk.fileName;
  };
  const moduleIds = [...chunks.flatMap((chunk) => chunk.moduleIds), ...(await buildDashboard())];
  return {
    chunks,
    moduleIds,
    entries: Object.fromEntries([...entries].toSorted().map((path) => [path, chunkOf(path)])),
    files: [...files],
  };
}
