/**
 * Builds packages/dashboard into its dist/page/: one script, one style sheet, the page and its
 * icon.
 *
 * Each file appears by a rename, so a server that starts during a build reads no half of one.
 */
import { mkdirSync, readdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { rolldown } from "rolldown";
import { PackageProblem, root } from "./tools.ts";

const folder = join(root, "packages/dashboard");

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
  mkdirSync(join(folder, "dist/page"), { recursive: true });
  for (const [name, text] of Object.entries(files)) {
    const draft = join(folder, "dist", `${name}.${process.pid}`);
    writeFileSync(draft, text);
    renameSync(draft, join(folder, "dist/page", name));
  }
  return script.moduleIds;
}
