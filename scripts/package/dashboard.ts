/**
 * Builds packages/dashboard into its dist/page/: one script, one style sheet, the page and its
 * icon. The manual goes into dist/manual/.
 *
 * Each file appears by a rename, so a server that starts during a build reads no half of one.
 */
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { rolldown } from "rolldown";
import { manualFiles } from "./served-manual.ts";
import { PackageProblem, root } from "./tools.ts";

const folder = join(root, "packages/dashboard");

/** Files of an earlier build go, so that no package has a page that was removed. */
function writeFolder(path: string, files: ReadonlyMap<string, string | Buffer>): void {
  const draft = join(folder, "dist", `draft.${crypto.randomUUID()}`);
  for (const [name, content] of files) {
    mkdirSync(dirname(join(folder, path, name)), { recursive: true });
    writeFileSync(draft, content);
    renameSync(draft, join(folder, path, name));
  }
  for (const name of readdirSync(join(folder, path), { recursive: true, encoding: "utf8" })) {
    if (name.includes(".") && !files.has(name)) rmSync(join(folder, path, name), { force: true });
  }
}

/** Returns the paths of the modules in the script, for the list of licences. */
export async function buildDashboard(): Promise<readonly string[]> {
  await using build = await rolldown({
    cwd: folder,
    input: "./src/main.tsx",
    platform: "browser",
    tsconfig: false,
    resolve: { conditionNames: ["cfs-source", "browser", "import", "default"] },
    transform: {
      jsx: { runtime: "automatic", importSource: "preact" },
      target: "es2023",
      define: { "process.env.NODE_ENV": '"production"' },
    },
    onLog(_, { code, message }) {
      if (code === "UNRESOLVED_IMPORT") throw new PackageProblem(message);
    },
  });
  const [script] = (await build.generate({ format: "esm", minify: true, codeSplitting: false })).output;
  const read = (path: string): string => readFileSync(join(folder, path), "utf8");
  const styles = readdirSync(join(folder, "src/styles")).map((name) => `src/styles/${name}`);
  const files = {
    "app.js": script.code,
    "app.css": ["node_modules/uplot/dist/uPlot.min.css", ...styles.toSorted()].map(read).join("\n"),
    "icon.svg": read("src/icon.svg"),
    "index.html": read("src/index.html"),
  };
  writeFolder("dist/page", new Map(Object.entries(files)));
  writeFolder("dist/manual", manualFiles());
  return script.moduleIds;
}
