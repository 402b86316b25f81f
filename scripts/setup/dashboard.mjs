/** The files that a server gives to a browser. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { contentStamp, filesBelow, isStamped, pinnedNode, root, run, writeStamp } from "./step.mjs";

export async function buildDashboard() {
  const folder = join(root, "packages", "dashboard");
  const others = [
    "pnpm-lock.yaml",
    "scripts/package/dashboard.ts",
    "scripts/package/served-manual.ts",
    "packages/api/src/problems.ts",
    "packages/api/src/mount-states.ts",
    "packages/api/src/space-figures.ts",
  ].map((path) => join(root, path));
  const sources = ["packages/dashboard/src", "packages/core/src", "docs"].flatMap((path) => filesBelow(join(root, path), () => true));
  const stamp = contentStamp([...sources, ...others]);
  if (isStamped("dashboard", stamp) && existsSync(join(folder, "dist", "page", "index.html"))) return;
  await run(pinnedNode, [join(root, "scripts", "build-dashboard.ts")], { cure: "The message above names a file of packages/dashboard." });
  writeStamp("dashboard", stamp);
}
