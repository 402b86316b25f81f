/**
 * `cfs admin query`, `find` and `stale`: lists from the index. What people type stays a parameter.
 */
import { CfsError, formatBytes, formatCount } from "@cfs/core";
import { type Command, Option } from "commander";
import { withAdmin } from "../admin/admin-client.ts";
import { askIndex } from "../catalog/ask-index.ts";
import { runQuery, withQueryFlags } from "../catalog/run-query.ts";
import type { QueryFlags } from "../catalog/run-query.ts";
import { clusterPath, clusterPathHelp } from "../input/cluster-path.ts";
import { flag, parseSince, parseSize, repeatedFlag } from "../input/parse.ts";
import { ownerId } from "../input/quota-values.ts";
import type { Ui } from "../output/output.ts";
import { newCommand } from "./command.ts";

interface FindFlags extends QueryFlags {
  readonly name?: string;
  readonly type?: string;
  readonly user?: string;
  readonly group?: string;
  readonly largerThan?: number;
  readonly smallerThan?: number;
  readonly newerThan?: number;
  readonly olderThan?: number;
  readonly tier?: string;
}

/** `?` stands for the value. A test without a value is left out. */
type Test = readonly [condition: string, value: string | number | undefined];

/** The letters are those of find(1). */
const typeByLetter: Readonly<Record<string, string>> = {
  f: "file",
  d: "directory",
  l: "symlink",
  c: "character",
  b: "block",
  p: "fifo",
  s: "socket",
};
const types = [...Object.values(typeByLetter), ...Object.keys(typeByLetter)];
const lastUse = "greatest(atime, mtime)";

async function idOf(kind: "user" | "group", text: string | undefined, ui: Ui): Promise<number | undefined> {
  return text === undefined ? undefined : ownerId(kind, text, ui.signal);
}

/** A path that leads to no directory is an error, and not an empty list. */
async function filterOf(text: string | undefined, flags: FindFlags, tests: readonly Test[], ui: Ui): Promise<Filter> {
  const { server, path } = await clusterPath(text, flags.server);
  const request = { path, limit: 1, fresh: flags.fresh === true };
  if (path !== "/") await withAdmin(server, ui, (admin) => askIndex(ui, () => admin.indexUsers(request)));
  const all: Test[] = [
    ["starts_with(path, ?)", path === "/" ? undefined : `${path.replace(/\/$/, "")}/`],
    ["uid = ?::BIGINT", await idOf("user", flags.user, ui)],
    ["size > ?::BIGINT", flags.largerThan],
    ...tests,
  ];
  const given = all.filter(([, value]) => value !== undefined);
  const where = given.map(([condition], at) => condition.replace("?", () => `$${at + 1}`)).join(" AND ") || "true";
  return { flags: { ...flags, server }, where, parameters: given.map(([, value]) => String(value)) };
}

interface Filter {
  readonly flags: QueryFlags;
  readonly where: string;
  readonly parameters: readonly string[];
}

async function runFind(text: string | undefined, given: FindFlags, ui: Ui): Promise<void> {
  const tests: Test[] = [
    ["name GLOB ?", given.name],
    ["type = ?", typeByLetter[given.type ?? ""] ?? given.type],
    ["gid = ?::BIGINT", await idOf("group", given.group, ui)],
    ["size < ?::BIGINT", given.smallerThan],
    ["epoch_ms(mtime) > ?::BIGINT", given.newerThan],
    ["epoch_ms(mtime) < ?::BIGINT", given.olderThan],
    ["tier = ?", given.tier],
  ];
  const { flags, where, parameters } = await filterOf(text, given, tests, ui);
  const sql = `SELECT type, size, uid, mtime, path FROM files WHERE ${where} ORDER BY path`;
  await runQuery({ sql, parameters, byteColumns: ["size"], userColumn: "uid" }, flags, ui);
}

/** How many files match, and their bytes. */
async function totalOf({ flags, where, parameters }: Filter, ui: Ui): Promise<[count: number, bytes: number]> {
  const sql = `SELECT count(), coalesce(sum(allocated), 0) FROM (SELECT DISTINCT inode, allocated FROM files WHERE ${where})`;
  const request = { sql, parameters, asParquet: false, rowsMax: 1, timeoutMs: flags.timeout ?? 0, fresh: false };
  return await withAdmin(flags.server, ui, async (admin) => {
    for await (const { rows } of admin.indexQuery(request)) for (const row of rows) return JSON.parse(row) as [number, number];
    throw new CfsError("AGAIN", "the index is being built again", { details: { next: "try again" } });
  });
}

async function runStale(text: string | undefined, given: FindFlags, ui: Ui): Promise<void> {
  const tests: Test[] = [
    ["type = ?", "file"],
    [`epoch_ms(${lastUse}) < ?::BIGINT`, given.olderThan],
  ];
  const filter = await filterOf(text, given, tests, ui);
  const sql = `SELECT allocated, uid, ${lastUse} AS last_use, path FROM files WHERE ${filter.where} ORDER BY allocated DESC, path`;
  await runQuery(
    { sql, parameters: filter.parameters, byteColumns: ["allocated"], userColumn: "uid", tableRows: 20 },
    filter.flags,
    ui,
    async () => {
      const [count, bytes] = await totalOf(filter, ui);
      ui.print(`${formatCount(count)} stale ${count === 1 ? "file has" : "files have"} ${formatBytes(bytes)}`);
    },
  );
}

export function adminQueryCommand(ui: Ui): Command {
  const command = newCommand({
    name: "query",
    description: "run SQL on the index of all files",
    examples: [
      ['cfs admin query "SELECT path, size FROM files ORDER BY size DESC LIMIT 10"', "the largest files"],
      ['cfs admin query "SELECT tier, sum(stored) FROM inodes GROUP BY tier"', "inodes has each file once"],
      ['cfs admin query "DESCRIBE files"', "the columns"],
      ['cfs admin query "FROM files" --output all.parquet', "for other tools"],
    ],
  })
    .argument("<sql>", "one SELECT in the dialect of DuckDB")
    .option("--parameter <text>", "the value of $1; repeat it for $2 and so on", repeatedFlag(String));
  return withQueryFlags(command).action((sql: string, flags: QueryFlags & { readonly parameter?: readonly string[] }) =>
    runQuery({ sql, parameters: flags.parameter ?? [] }, flags, ui),
  );
}

function withFilters(command: Command): Command {
  return command
    .argument("[path]", `only below this directory: ${clusterPathHelp}`)
    .option("--user <user>", "of this user, by name or number")
    .option("--larger-than <size>", "of more than this size", flag(parseSize));
}

export function adminFindCommand(ui: Ui): Command {
  const command = newCommand({
    name: "find",
    description: "find files in the index, by name, owner, size and age",
    examples: [
      ["cfs admin find --name '*.iso' --larger-than 1G", "in the whole file system"],
      ["cfs admin find /data --user alice --newer-than 2d --format csv", "all rows, for a spreadsheet"],
    ],
  });
  withFilters(command)
    .option("--smaller-than <size>", "of less than this size", flag(parseSize))
    .option("--name <pattern>", "with such a name; *, ? and [a-z] work as in a shell")
    .addOption(new Option("--type <type>", "of this type").choices(types))
    .option("--group <group>", "of this group, by name or number")
    .option("--newer-than <when>", "written since then: a duration such as 2d, or a moment such as 2026-03-01", flag(parseSince))
    .option("--older-than <when>", "not written since then", flag(parseSince))
    .addOption(new Option("--tier <tier>", "with the data there").choices(["drives", "both", "s3", "mixed"]));
  return withQueryFlags(command).action((path: string | undefined, flags: FindFlags) => runFind(path, flags, ui));
}

export function adminStaleCommand(ui: Ui): Command {
  const command = newCommand({
    name: "stale",
    description: "show the largest files that nobody has read or written for a long time",
    examples: [
      ["cfs admin stale --older-than 180d", "the 20 largest, and the sum of all"],
      ["cfs admin stale /scratch --older-than 4w --output stale.csv", "all of them"],
    ],
  });
  const olderThan = new Option("--older-than <when>", "not used since then: a duration, or a moment").argParser(flag(parseSince));
  withFilters(command).addOption(olderThan.default(parseSince("180d"), "180d"));
  return withQueryFlags(command).action((path: string | undefined, flags: FindFlags) => runStale(path, flags, ui));
}
