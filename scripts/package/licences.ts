/** The licences of all that a package contains: Node, npm packages, crates and libraries. */
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { rustTarget } from "./architectures.ts";
import type { Bundle } from "./bundle.ts";
import { duckdbNotices } from "./duckdb.ts";
import type { Library } from "./library-folder.ts";
import type { MachineCode } from "./machine-code.ts";
import { PackageProblem, root, tool } from "./tools.ts";

interface Part {
  readonly name: string;
  readonly license: string | null | undefined;
  readonly files: readonly string[];
}

function licenceFilesIn(folder: string): string[] {
  const entries = readdirSync(folder, { withFileTypes: true });
  return entries.filter((each) => each.isFile() && /^(licen[cs]e|copying|notice)/i.test(each.name)).map(({ name }) => join(folder, name));
}

function npmParts({ moduleIds }: Bundle, duckdbFolder: string): Part[] {
  const folders = new Set(moduleIds.flatMap((id) => /^\/.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(id) ?? []));
  return [...folders, duckdbFolder].map((folder) => {
    const { name, version, license } = JSON.parse(readFileSync(join(folder, "package.json"), "utf8")) as Record<string, string>;
    return { name: `npm ${name} ${version}`, license, files: licenceFilesIn(folder) };
  });
}

function crateParts(target: string): Part[] {
  const cargo = (...args: string[]): string => tool("cargo", [...args, "--locked"], { cwd: join(root, "native") });
  const linked = cargo("tree", "--package=cfs-addon", "--edges=normal,no-proc-macro", "--prefix=none", `--target=${target}`).split("\n");
  const { packages } = JSON.parse(cargo("metadata", "--format-version=1", `--filter-platform=${target}`)) as {
    packages: { name: string; version: string; license: string | null; source: string | null; manifest_path: string }[];
  };
  return packages
    .filter(({ name, version, source }) => source !== null && linked.includes(`${name} v${version}`))
    .map((each) => ({
      name: `crate ${each.name} ${each.version}`,
      license: each.license,
      files: licenceFilesIn(dirname(each.manifest_path)),
    }));
}

/** Each text stands once, below the names of all parts that have it. */
export function licenceText(bundled: Bundle, code: MachineCode, libraries: readonly Library[]): string {
  const parts: Part[] = [
    { name: "cfs", license: "MIT", files: [join(root, "LICENSE")] },
    { name: `Node ${process.versions.node}`, license: "MIT and others", files: licenceFilesIn(code.nodeFolder) },
    { name: "the standard library of Rust", license: "MIT OR Apache-2.0", files: [] },
    { name: "the libraries inside DuckDB", license: null, files: [duckdbNotices()] },
    ...libraries.map(({ name, license, licenceFiles }) => ({ name, license, files: licenceFiles })),
    ...[...npmParts(bundled, code.duckdbFolder), ...crateParts(rustTarget(code.architecture))].toSorted((one, other) =>
      one.name < other.name ? -1 : 1,
    ),
  ];
  const unknown = parts.find(({ license, files }) => typeof license !== "string" && files.length === 0);
  if (unknown !== undefined) throw new PackageProblem(`${unknown.name} names no licence, so it cannot be shipped`);
  const uses = parts.flatMap(({ name, files }) => files.map((file) => ({ name, text: readFileSync(file, "utf8").trim() })));
  const texts = [...Map.groupBy(uses, ({ text }) => text)].map(([text, users]) => `${users.map(({ name }) => name).join("\n")}\n\n${text}`);
  const list = parts.map(({ name, license }) => `${name}: ${license ?? "see below"}`).join("\n");
  const sources = "The sources of libgcc and libstdcxx are those of GCC, at https://gcc.gnu.org.";
  return `${[`This package contains:\n\n${list}\n\n${sources}`, ...texts].join(`\n\n${"=".repeat(79)}\n`)}\n`;
}
