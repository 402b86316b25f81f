/**
 * Guards what linters cannot see: dependencies, ports instead of clocks, length, leftovers, plain
 * words, documents in step.
 *
 * Use: node scripts/tidy.ts               print findings as path:line: message, exit code 1 if there are any
 *      node scripts/tidy.ts --wrap FILE…  wrap lines of documents and comments that are too wide
 *      node scripts/tidy.ts --update      tighten scripts/tidy.ratchet.json
 * The rules are in scripts/tidy/, one file per idea; each is a pure function over the files of the
 * repository.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { arrowRule } from "./tidy/arrows.ts";
import { circleRule } from "./tidy/circles.ts";
import { citationRule, errorPageRule, linkRule, metricsPageRule, readmeRule } from "./tidy/docs.ts";
import { leftoverRule } from "./tidy/leftovers.ts";
import { Project, type Rule } from "./tidy/project.ts";
import { purityRule } from "./tidy/purity.ts";
import { type RatchetFile, updated } from "./tidy/ratchet.ts";
import { headerRule, sizeRule, syntaxRule } from "./tidy/size.ts";
import { glossaryRule, plainWordRule } from "./tidy/words.ts";
import { columnRule, wrapped } from "./tidy/wrap.ts";

const root = fileURLToPath(new URL("../", import.meta.url));
const ratchetPath = fileURLToPath(new URL("./tidy.ratchet.json", import.meta.url));

function wrapFiles(paths: readonly string[]): number {
  for (const path of paths) writeFileSync(path, wrapped(path, readFileSync(path, "utf8")));
  return 0;
}

function check(isUpdate: boolean): number {
  const project = Project.read(root);
  let ratchet = JSON.parse(readFileSync(ratchetPath, "utf8")) as RatchetFile;
  if (isUpdate) {
    ratchet = updated(ratchet, project);
    writeFileSync(ratchetPath, `${JSON.stringify(ratchet, null, 2)}\n`);
  }
  const rules: readonly Rule[] = [
    syntaxRule,
    arrowRule,
    circleRule,
    purityRule,
    headerRule,
    sizeRule(ratchet.lines),
    leftoverRule,
    errorPageRule,
    metricsPageRule,
    readmeRule,
    linkRule,
    citationRule,
    columnRule(ratchet.columns),
    plainWordRule(ratchet.words),
    glossaryRule,
  ];
  const findings = rules.flatMap((rule) => rule(project));
  for (const { path, line, message } of findings) console.error(`${path}${line === null ? "" : `:${line}`}: ${message}`);
  console.log(findings.length === 0 ? `tidy: ${project.paths.length} files are fine` : `tidy: ${findings.length} findings`);
  return findings.length === 0 ? 0 : 1;
}

const [option, ...paths] = process.argv.slice(2);
process.exitCode = option === "--wrap" ? wrapFiles(paths) : check(option === "--update");
