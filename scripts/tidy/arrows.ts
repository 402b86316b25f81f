/**
 * Which package may import which: the drawing of docs/ARCHITECTURE.md ("Dependencies") as data.
 *
 * Checked for imports, package.json and tsconfig references alike. No package reaches into another one's src/: the exports are the interface.
 */
import { dirname, join, normalize } from "node:path";
import { type Finding, isTestFile, type Project, type Source, type SyntaxNode, childOf, walk } from "./project.ts";

/** The lowest layer comes first. A package imports only what is named beside it. */
export const arrows: Readonly<Record<string, readonly string[]>> = {
  core: [],
  native: ["core"],
  "raft-ts": ["core"],
  "object-store": ["core"],
  traces: ["core"],
  trust: ["core"],
  metrics: ["core"],
  membership: ["core"],
  guesses: ["core"],
  namespace: ["core"],
  storage: ["core", "native", "namespace"],
  replication: ["core", "native", "raft-ts", "namespace", "storage"],
  rpc: ["core", "native", "trust"],
  notices: ["core", "metrics", "rpc"],
  api: ["core", "trust", "rpc"],
  disks: ["core", "api"],
  vfs: ["core", "guesses", "namespace"],
  session: ["core", "guesses", "namespace", "rpc", "vfs"],
  fuse: ["core", "native", "vfs"],
  client: ["core", "metrics", "native", "trust", "storage", "rpc", "api", "vfs", "session"],
  library: ["core", "trust", "api", "vfs", "client"],
  sites: ["core", "trust", "namespace", "rpc", "api", "vfs", "client"],
  drives: ["core", "native", "namespace", "storage", "replication", "rpc", "api", "disks", "session"],
  engine: ["core", "native", "namespace", "storage", "replication", "rpc", "api", "session", "drives"],
  tier: ["core", "native", "object-store", "namespace", "storage", "replication", "rpc", "api", "engine"],
  origin: ["core", "object-store", "namespace", "storage", "rpc", "api", "session", "engine"],
  catalog: ["core", "namespace", "rpc", "api", "engine"],
  cluster: ["core", "native", "trust", "membership", "namespace", "storage", "replication", "rpc", "api", "session", "drives", "engine"],
  server: [
    "core",
    "metrics",
    "native",
    "trust",
    "namespace",
    "storage",
    "replication",
    "rpc",
    "api",
    "disks",
    "session",
    "drives",
    "engine",
    "traces",
    "tier",
    "origin",
    "catalog",
    "notices",
    "client",
    "sites",
    "cluster",
    "s3",
    "volumes",
  ],
  pool: ["core", "metrics", "api", "disks", "notices", "native", "namespace", "vfs", "session", "fuse"],
  volumes: ["core", "metrics", "native", "object-store", "trust", "namespace", "storage", "rpc", "api", "vfs", "client"],
  nfs: ["core", "metrics", "native", "object-store", "namespace", "storage", "rpc", "vfs", "session", "client"],
  s3: ["core", "metrics", "native", "trust", "namespace", "storage", "rpc", "api", "vfs", "session", "client"],
  mount: ["core", "metrics", "native", "traces", "rpc", "api", "vfs", "session", "fuse", "client"],
  smb: ["core", "metrics", "native", "rpc", "client", "mount"],
  csi: ["core", "metrics", "native", "rpc", "api", "vfs", "client", "mount"],
  sync: ["core", "native", "object-store"],
  agent: ["core", "native", "client", "library"],
  dashboard: ["core", "api", "server"],
  cli: [
    "core",
    "native",
    "storage",
    "traces",
    "trust",
    "rpc",
    "api",
    "disks",
    "client",
    "sites",
    "server",
    "pool",
    "volumes",
    "nfs",
    "s3",
    "mount",
    "smb",
    "csi",
    "sync",
    "library",
    "agent",
  ],
};

/** The testkit joins any parts, and only tests import it. */
const testkit = "testkit";

/**
 * Packages that hold a protocol and the program that serves it. Only these folders of theirs may
 * reach a cluster, so the protocol works on any `Vfs`.
 */
const programFolders: Readonly<Record<string, readonly string[]>> = { nfs: ["gateway", "store"], s3: ["gateway"], volumes: ["gateway"] };
const clusterAccess: readonly string[] = ["client", "session", "api", "rpc", "trust"];

export function isInProgramFolder(path: string): boolean {
  return (programFolders[packageOf(path) ?? ""] ?? []).includes(folderOf(path));
}

/** The first folder below `src/`; empty for a file that lies in `src/` itself. */
export function folderOf(path: string): string {
  return /\/src\/([^/]+)\//.exec(path)?.[1] ?? "";
}

/** Folders and files that hold rules only: they import core and each other, and nothing of Node. */
export const purePaths: readonly string[] = ["packages/raft-ts/src/", "packages/membership/src/swim/", "packages/namespace/src/"];

/** Packages that are published by themselves go by a name without the scope. */
const unscoped: readonly string[] = ["raft-ts"];

/** Which of our packages an import names, and what of it; null for anything else. */
function targetOf(specifier: string): { readonly name: string; readonly subpath: string } | null {
  const parts = /^(?:@cfs\/([^/]+)|([^@./][^/]*))(\/.*)?$/.exec(specifier);
  const name = parts?.[1] ?? unscoped.find((own) => own === parts?.[2]);
  return name === undefined ? null : { name, subpath: parts?.[3] ?? "" };
}

export function isPure(path: string): boolean {
  return !isTestFile(path) && (purePaths.some((pure) => path.startsWith(pure)) || /^packages\/.*-format\.ts$/.test(path));
}

/** The package that a file belongs to, or null outside of packages. */
export function packageOf(path: string): string | null {
  if (path.startsWith("native/")) return "native";
  return /^packages\/([^/]+)\//.exec(path)?.[1] ?? null;
}

interface Import {
  readonly specifier: string;
  readonly start: number;
}

const importingTypes = new Set(["ImportDeclaration", "ExportNamedDeclaration", "ExportAllDeclaration", "ImportExpression", "TSImportType"]);

export function importsOf(project: Project, path: string): readonly Import[] {
  const found: Import[] = [];
  walk(project.parse(path).program, (node: SyntaxNode) => {
    if (!importingTypes.has(node.type)) return;
    const source = childOf(node, "source");
    if (source !== null && typeof source["value"] === "string") found.push({ specifier: source["value"], start: node.start });
  });
  return found;
}

function mayImport(from: string, to: string, isTest: boolean): boolean {
  return from === to || from === testkit || (arrows[from] ?? []).includes(to) || (isTest && to === testkit);
}

function checkImport(own: string, path: string, specifier: string): string | null {
  const target = targetOf(specifier);
  if (target !== null) {
    if (target.subpath.startsWith("/src")) return `imports the inside of another package: ${specifier}`;
    if (!mayImport(own, target.name, isTestFile(path)))
      return `${own} may not import ${target.name} (the arrows are in scripts/tidy/arrows.ts)`;
    if (own in programFolders && clusterAccess.includes(target.name) && !isInProgramFolder(path))
      return `only ${programFolders[own]?.join("/ and ")}/ of ${own} may import ${target.name}`;
  }
  if (specifier.startsWith(".") && packageOf(normalize(join(dirname(path), specifier))) !== own)
    return `leaves its package by a relative import: ${specifier}`;
  return null;
}

function checkPureImport(path: string, specifier: string): string | null {
  if (specifier === "@cfs/core") return null;
  // The namespace is pure itself. Messages and log records carry its commands in its own formats.
  if (specifier === "@cfs/namespace") return null;
  if (!specifier.startsWith(".")) return `a pure core imports only @cfs/core and itself, not ${specifier}`;
  const target = normalize(join(dirname(path), specifier));
  const isAmongPure = purePaths.some((pure) => target.startsWith(pure)) || dirname(target) === dirname(path);
  return isAmongPure ? null : `a pure core imports only @cfs/core and itself, not ${target}`;
}

function checkSource(project: Project, { path }: Source): Finding[] {
  const own = packageOf(path);
  if (own === null) return [];
  const findings: Finding[] = [];
  for (const { specifier, start } of importsOf(project, path)) {
    const message = checkImport(own, path, specifier) ?? (isPure(path) ? checkPureImport(path, specifier) : null);
    if (message !== null) findings.push({ path, line: project.lineOf(path, start), message });
  }
  return findings;
}

interface Manifest {
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly references?: readonly { readonly path: string }[];
}

function checkManifest({ path, text }: Source): Finding[] {
  const own = packageOf(path);
  if (own === null) return [];
  if (arrows[own] === undefined && own !== testkit)
    return path.endsWith("package.json")
      ? [{ path, line: null, message: `package ${own} has no arrows yet: add it to scripts/tidy/arrows.ts` }]
      : [];
  const manifest = JSON.parse(text) as Manifest;
  const targets = path.endsWith("package.json")
    ? Object.keys(manifest.dependencies ?? {}).flatMap((name) => targetOf(name)?.name ?? [])
    : (manifest.references ?? []).map((reference) => packageOf(`${normalize(join(dirname(path), reference.path))}/`) ?? reference.path);
  return targets
    .filter((target) => !mayImport(own, target, false))
    .map((target) => ({ path, line: null, message: `${own} may not depend on ${target}` }));
}

export function arrowRule(project: Project): readonly Finding[] {
  const manifests = project.matching(/^(packages\/[^/]+|native)\/(package|tsconfig)\.json$/);
  return [...project.scripts.flatMap((source) => checkSource(project, source)), ...manifests.flatMap(checkManifest)];
}
