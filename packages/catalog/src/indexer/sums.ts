/**
 * The sums by user, by directory and by age.
 *
 * Invariant: a file counts once in each sum, however many of its names lie there. With a caller,
 * nothing counts that `du` would not reach for that user.
 */
import { execFile } from "node:child_process";
import { posix } from "node:path";
import type {
  FileSums,
  IndexAgesReply,
  IndexAgesRequest,
  IndexCaller,
  IndexUsageReply,
  IndexUsageRequest,
  IndexUsersReply,
  IndexUsersRequest,
} from "@cfs/api";
import { CfsError, rootInode } from "@cfs/core";
import { accessAclName, fileKinds, mayAccess, mayExecute, mayRead } from "@cfs/namespace";
import type { Inode } from "@cfs/namespace";
import type { DuckDBConnection, DuckDBValue } from "@duckdb/node-api";
import { longAcl } from "../protocol.ts";
import type { Answer } from "../protocol.ts";
import { quoted } from "./database.ts";
import { directoryType } from "./tables.ts";

const limitDefault = 20;
const rightsMax = 50_000;
const ageDays = [0, 1, 7, 30, 90, 180, 365, 1095];
const noSums: FileSums = { files: 0, directories: 0, sizeBytes: 0, allocatedBytes: 0, storedBytes: 0 };
/** All that decides who may enter a directory. Few directories differ in it. */
const rights = "concat_ws(':', uid, gid, mode, acl)";
const below = "(path = $path OR starts_with(path, $path || '/'))";

type Values = Record<string, DuckDBValue>;

async function rowsOf(connection: DuckDBConnection, sql: string, values: Values = {}): Promise<DuckDBValue[][]> {
  const used = Object.fromEntries(Object.entries(values).filter(([name]) => sql.includes(`$${name}`)));
  return (await connection.runAndReadAll(sql, used)).getRows();
}

function allows(text: string, caller: IndexCaller, mask: number): boolean {
  const [uid, gid, mode, acl = ""] = text.split(":");
  if (acl === longAcl && caller.uid !== Number(uid)) return false;
  const inode = {
    kind: "directory",
    uid: Number(uid),
    gid: Number(gid),
    mode: Number(mode),
    xattrNames: acl === "" ? [] : [accessAclName],
  };
  return mayAccess({ xattr: () => Buffer.from(acl, "hex") }, inode as Partial<Inode> as Inode, caller, mask);
}

interface Place {
  readonly ino: number;
  /** As the tables have it: the path of the root is empty. */
  readonly path: string;
  /** Only for what is no directory. */
  readonly file?: FileSums;
}

const notDirectory = (path: string): CfsError =>
  new CfsError("NOT_DIRECTORY", `${path} is not a directory`, { details: { next: "name a directory" } });

async function directoryAt(connection: DuckDBConnection, text: string): Promise<Place> {
  const place = await placeAt(connection, text, null);
  if (place.file !== undefined) throw notDirectory(place.path);
  return place;
}

/** Throws as du(1) would fail. */
async function placeAt(connection: DuckDBConnection, text: string, caller: IndexCaller | null): Promise<Place> {
  const names = text.split("/").filter((name) => name !== "" && name !== ".");
  if ((text !== "" && !text.startsWith("/")) || names.includes(".."))
    throw new CfsError("INVALID", `${text.slice(0, 200)} is no path from the root`, {
      details: { next: 'begin with /, and leave out ".."' },
    });
  const path = names.map((name) => `/${name}`).join("");
  const way = await rowsOf(
    connection,
    `SELECT DISTINCT ON (path) path, ino, ${rights} FROM own.directories JOIN own.entries USING (ino)
     WHERE starts_with($path || '/', path || '/') ORDER BY path`,
    { path },
  );
  for (const [step, , allowed] of way) {
    if (caller === null || allows(String(allowed), caller, step === path ? mayRead | mayExecute : mayExecute)) continue;
    throw new CfsError("ACCESS_DENIED", `user ${caller.uid} may not look into ${String(step) || "/"}`);
  }
  const [last, ino = rootInode] = way.at(-1) ?? [""];
  if (last === path) return { ino: Number(ino), path };
  const name = names[Math.max(0, way.length - 1)] ?? "";
  const [entry] = await rowsOf(
    connection,
    `SELECT ino, 1, 0, size, allocated, stored FROM own.entries WHERE parent = ${Number(ino)} AND name = $name`,
    { name },
  );
  const missing = posix.join("/", String(last), name);
  if (entry && missing === path) return { ino: Number(entry[0]), path, file: sumsOf(entry) };
  if (entry) throw notDirectory(missing);
  throw new CfsError("NOT_FOUND", `the index has no ${missing}`, { details: { next: "check the path; if it is new, use --fresh" } });
}

/**
 * Continues a WITH that has `found`: rows of `entries` with a `key`. It defines `sums`, which has a
 * row for each key, and the total with the key NULL.
 */
const sumsOfFound = `
  single AS MATERIALIZED (
    SELECT key, count() FILTER (type <> ${directoryType}) AS files, count() FILTER (type = ${directoryType}) AS directories,
      sum(if(type = ${directoryType}, 0, size)) AS size, sum(allocated) AS allocated, sum(stored) AS stored
    FROM found WHERE links = 1 OR type = ${directoryType} GROUP BY key),
  linked AS MATERIALIZED (SELECT DISTINCT key, ino, size, allocated, stored FROM found WHERE links > 1 AND type <> ${directoryType}),
  sums AS (
    SELECT key, sum(files) AS files, sum(directories) AS directories, sum(size) AS size, sum(allocated) AS allocated, sum(stored) AS stored
    FROM (
      FROM single
      UNION ALL SELECT key, 1, 0, size, allocated, stored FROM linked
      UNION ALL SELECT NULL, files, directories, size, allocated, stored FROM single
      UNION ALL SELECT NULL, 1, 0, size, allocated, stored FROM (SELECT DISTINCT ino, size, allocated, stored FROM linked))
    GROUP BY key)`;

function sumsOf(row: readonly DuckDBValue[] | undefined): FileSums {
  if (row === undefined) return noSums;
  // Sparse files can add up to more than a message holds.
  const at = (column: number): number => Math.min(Number(row[column] ?? 0), Number.MAX_SAFE_INTEGER);
  return { files: at(1), directories: at(2), sizeBytes: at(3), allocatedBytes: at(4), storedBytes: at(5) };
}

const entriesBelow = (path: string): string =>
  path === "" ? "own.entries" : `own.entries SEMI JOIN (SELECT ino AS parent FROM own.directories WHERE ${below}) USING (parent)`;

/** As the machine of this server knows them. */
function userNames(uids: readonly number[]): Promise<ReadonlyMap<number, string>> {
  return new Promise((resolve) => {
    if (uids.length === 0) return resolve(new Map());
    // It also fails when it knows only some of them.
    execFile("getent", ["passwd", ...uids.map(String)], { timeout: 2_000 }, (_, text) => {
      const lines = text.split("\n").map((line) => line.split(":"));
      resolve(new Map(lines.map(([name = "", , uid]) => [Number(uid), name])));
    });
  });
}

export async function sumsByUser(connection: DuckDBConnection, request: IndexUsersRequest): Promise<Answer<IndexUsersReply>> {
  const { path } = await directoryAt(connection, request.path);
  const [total, ...rows] = await rowsOf(
    connection,
    `WITH found AS NOT MATERIALIZED (SELECT uid AS key, * FROM ${entriesBelow(path)} WHERE parent <> 0), ${sumsOfFound}
     FROM sums ORDER BY key IS NOT NULL, allocated DESC, files DESC, key LIMIT ${(request.limit || limitDefault) + 1}`,
    { path },
  );
  const names = await userNames(rows.map(([uid]) => Number(uid)));
  return {
    total: sumsOf(total),
    users: rows.map((row) => ({ uid: Number(row[0]), name: names.get(Number(row[0])) ?? "", sums: sumsOf(row) })),
  };
}

export async function sumsByAge(connection: DuckDBConnection, request: IndexAgesRequest): Promise<Answer<IndexAgesReply>> {
  const { path } = await directoryAt(connection, request.path);
  const age = `epoch_us(now()) - ${request.byUse ? "greatest(atime, mtime)" : "mtime"}`;
  const cases = ageDays.toReversed().map((days) => `WHEN ${age} >= ${days * 86_400e6} THEN ${days}`);
  const rows = await rowsOf(
    connection,
    `WITH found AS NOT MATERIALIZED (
       SELECT CASE ${cases.join(" ")} ELSE 0 END AS key, * FROM ${entriesBelow(path)} WHERE type = ${fileKinds.indexOf("file")}),
     ${sumsOfFound} FROM sums`,
    { path },
  );
  return { ages: ageDays.map((fromDays) => ({ fromDays, sums: sumsOf(rows.find(([key]) => key === fromDays)) })) };
}

/**
 * Defines `closed`, the directories that the caller may not list, and `hidden` with all below them.
 */
async function hiddenFrom(connection: DuckDBConnection, path: string, caller: IndexCaller | null): Promise<string> {
  const refusing =
    caller === null ? [] : (await rightsBelow(connection, path)).filter((text) => !allows(text, caller, mayRead | mayExecute));
  const condition = refusing.length === 0 ? "false" : `type = ${directoryType} AND ${rights} IN (${refusing.map(quoted).join()})`;
  return `
    closed AS (SELECT ino, parent FROM inside SEMI JOIN (FROM own.entries WHERE ${condition}) USING (ino)),
    hidden (ino) AS (SELECT ino FROM closed UNION SELECT inside.ino FROM inside JOIN hidden ON inside.parent = hidden.ino)`;
}

async function rightsBelow(connection: DuckDBConnection, path: string): Promise<string[]> {
  const sql = `SELECT DISTINCT ${rights} FROM ${entriesBelow(path)} WHERE type = ${directoryType} LIMIT ${rightsMax + 1}`;
  const all = await rowsOf(connection, sql, { path });
  if (all.length <= rightsMax) return all.map(String);
  const next = "name a directory further down, or ask as root";
  throw new CfsError("TOO_BIG", `the directories there have more than ${rightsMax} different owners, modes and ACLs`, {
    details: { next },
  });
}

export async function sumsByDirectory(connection: DuckDBConnection, request: IndexUsageRequest): Promise<Answer<IndexUsageReply>> {
  const caller = request.caller?.uid === 0 ? null : (request.caller ?? null);
  const { ino, path, file } = await placeAt(connection, request.path, caller);
  if (file !== undefined) return { directories: [], directoryCount: 0, total: file, above: file, closedCount: 0 };
  // A directory above that depth gets the key of the one that was asked for.
  const top = `$path || regexp_extract(substr(seen.path, length($path) + 1), '^(/[^/]+){${request.depth || 1}}')`;
  const rows = await rowsOf(
    connection,
    `WITH RECURSIVE inside AS MATERIALIZED (FROM own.directories WHERE ${below}), ${await hiddenFrom(connection, path, caller)},
       seen AS MATERIALIZED (FROM inside ANTI JOIN hidden ON inside.parent = hidden.ino),
       keyed AS MATERIALIZED (SELECT seen.ino, top.ino AS key, top.path FROM seen JOIN seen top ON top.path = ${top}),
       found AS NOT MATERIALIZED (
         SELECT key, entries.* FROM own.entries JOIN (FROM keyed ANTI JOIN closed USING (ino)) open ON entries.parent = open.ino),
       ${sumsOfFound},
       listed AS (SELECT key, path FROM keyed WHERE ino = key UNION ALL SELECT NULL, NULL)
     SELECT listed.key, sums.* EXCLUDE (key), path, count() OVER (), (SELECT count() FROM closed SEMI JOIN seen USING (ino))
     FROM listed LEFT JOIN sums ON sums.key IS NOT DISTINCT FROM listed.key
     ORDER BY listed.key IS NOT NULL, listed.key <> ${ino}, coalesce(allocated, 0) DESC, path LIMIT ${(request.limit || limitDefault) + 2}`,
    { path },
  );
  const [total, above, ...directories] = rows;
  return {
    directories: directories.map((row) => ({ path: String(row[6]), sums: sumsOf(row) })),
    directoryCount: Number(total?.[7]) - 2,
    total: sumsOf(total),
    above: sumsOf(above),
    closedCount: Number(total?.[8]),
  };
}
