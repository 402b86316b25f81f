/**
 * The folders of some packages are layers too: no chain of imports may lead from one of them back
 * to it. The linter sees only circles of files, and none through types. For the same reason, this
 * file keeps the imports of engine, vfs and session pointing downwards.
 */
import { dirname, join } from "node:path";
import { folderOf, importsOf } from "./arrows.ts";
import { type Finding, isTestFile, type Project } from "./project.ts";

const layeredPackages: readonly string[] = ["server"];
/** From the bottom. All else in a package is its assembly, which lies above them. */
const layersByPackage: Readonly<Record<string, readonly string[]>> = {
  engine: ["shards", "io", "upkeep", "features"],
  vfs: [
    "ports",
    "hand-over",
    "leases",
    "backlog",
    "cache",
    "commands",
    "quotas",
    "conflicts",
    "kernel",
    "ranges",
    "operations",
    "outages",
    "applier",
  ],
  session: ["format", "writes", "leases", "locks", "rates", "earlier", "client", "server"],
};

interface Edge {
  readonly from: string;
  readonly to: string;
  readonly path: string;
  readonly start: number;
}

function edgesOf(project: Project, name: string): readonly Edge[] {
  return project.scripts
    .filter(({ path }) => path.startsWith(`packages/${name}/src/`) && !isTestFile(path))
    .flatMap(({ path }) =>
      importsOf(project, path)
        .filter(({ specifier }) => specifier.startsWith("."))
        .map(({ specifier, start }) => ({ from: folderOf(path), to: folderOf(join(dirname(path), specifier)), path, start })),
    )
    .filter(({ from, to }) => from !== to);
}

function reaches(edges: readonly Edge[], start: string, goal: string): boolean {
  // The loop also visits what it adds.
  const reached = new Set([start]);
  for (const folder of reached) for (const { from, to } of edges) if (from === folder) reached.add(to);
  return reached.has(goal);
}

function engineImports(project: Project): readonly Finding[] {
  const source = "packages/engine/src/";
  const wholes = [`${source}engine.ts`, `${source}index.ts`];
  return project.scripts
    .filter(({ path }) => path.startsWith(source) && !wholes.includes(path) && !isTestFile(path))
    .flatMap(({ path }) =>
      importsOf(project, path)
        .filter(({ specifier }) => wholes.includes(join(dirname(path), specifier)))
        .map(({ start }) => ({ path, line: project.lineOf(path, start), message: "a part may not import the engine; name its ports" })),
    );
}

function upwardImports(project: Project, name: string, layers: readonly string[]): readonly Finding[] {
  const heightOf = (folder: string): number => (layers.includes(folder) ? layers.indexOf(folder) : layers.length);
  return edgesOf(project, name)
    .filter(({ from, to }) => heightOf(to) > heightOf(from))
    .map(({ from, to, path, start }) => ({
      path,
      line: project.lineOf(path, start),
      message: `src/${from}/ lies below ${join("src", to)}/; move what it needs down, or name a port`,
    }));
}

export function circleRule(project: Project): readonly Finding[] {
  const upward = Object.entries(layersByPackage).flatMap(([name, layers]) => upwardImports(project, name, layers));
  return [...folderCircles(project), ...engineImports(project), ...upward];
}

function folderCircles(project: Project): readonly Finding[] {
  return layeredPackages.flatMap((name) => {
    const edges = edgesOf(project, name);
    return edges
      .filter(({ from, to }) => reaches(edges, to, from))
      .map(({ from, to, path, start }) => ({
        path,
        line: project.lineOf(path, start),
        message: `this import of ${join("src", to)}/ is part of a circle that leads back to ${join("src", from)}/`,
      }));
  });
}
