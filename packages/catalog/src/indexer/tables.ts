/**
 * The tables of the index, and how names and inodes get into them.
 *
 * `entries` has a row for each name, with the attributes of its inode. So sums need no join.
 * `directories` has the path of each directory. So a rename changes no row of a file.
 * Invariant: the rows and the position in the feed are committed together.
 */
import { renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { draftNameSource, rootInode, shardKeyCount } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { fileKinds } from "@cfs/namespace";
import type { DuckDBAppender, DuckDBConnection } from "@duckdb/node-api";
import { factNames, resultsFolder, tiers } from "../protocol.ts";
import type { Facts, Names } from "../protocol.ts";
import { quoted } from "./database.ts";
import type { Database } from "./database.ts";
import { nameText } from "./name-text.ts";

/** An index with other tables is built again. */
const tablesVersion = 2;
/** PATH_MAX. Without a limit, the paths of a deep tree would take the square of its depth. */
const pathBytesMax = 4_096;
export const parquetName = "files.parquet";

const attributes = [...factNames.slice(1), "acl"];
const each = (text: (name: string) => string): string => attributes.map(text).join(", ");
const wordOf = (column: string, words: readonly (string | null)[]): string =>
  `CASE ${column} ${words.flatMap((word, at) => (word === null ? [] : [`WHEN ${at} THEN '${word}'`])).join(" ")} END AS ${column}`;
export const directoryType: number = fileKinds.indexOf("directory");

/** The plain search comes first, because it is much faster. A directory can lack its path. */
const isDraft = (text: string): string =>
  `CASE WHEN contains(${text}, '.cfs-draft-') THEN regexp_matches(${text}, '(^|/)${draftNameSource}(/|$)') ELSE false END`;

/**
 * SHOW TABLES lists only these, because the tables are in a schema of their own. The tables have
 * the drafts too, so a rename finishes a whole directory, and sums count the space of drafts.
 */
const views = `
  CREATE VIEW files AS SELECT
    directories.path || '/' || name AS path, name, ${wordOf("type", fileKinds)}, entries.ino // ${shardKeyCount} AS inode,
    size, allocated, stored, uid, gid, mode::INTEGER AS mode, links,
    make_timestamptz(atime) AS atime, make_timestamptz(mtime) AS mtime, make_timestamptz(ctime) AS ctime, ${wordOf("tier", tiers)},
    CASE WHEN entries.parent = 0 THEN NULL WHEN directories.path = '' THEN '/' ELSE directories.path END AS directory
  FROM own.entries LEFT JOIN own.directories ON directories.ino = CASE entries.parent WHEN 0 THEN ${rootInode} ELSE entries.parent END
  WHERE NOT ${isDraft("name")} AND NOT ${isDraft("directories.path")};
  CREATE VIEW inodes AS
    FROM files WHERE links = 1 OR type = 'directory'
    UNION ALL (SELECT DISTINCT ON (inode) * FROM files WHERE links > 1 AND type <> 'directory' ORDER BY inode, path)`;

/** `ino` 0: the name is gone. */
const staging = (kind: string): string => `
  CREATE ${kind} new_names (parent BIGINT, name VARCHAR, ino BIGINT);
  CREATE ${kind} new_facts (${factNames.map((name) => `${name} BIGINT`).join(", ")}, acl VARCHAR)`;

const newEntries = `SELECT parent, name, ino, ${each((name) => name)} FROM new_names JOIN new_facts USING (ino)`;

/** Each directory is taken with one name, so a loop cannot be reached from the root. */
const placeDirectories = `
  INSERT INTO own.directories WITH RECURSIVE
    loose AS MATERIALIZED (
      SELECT DISTINCT ON (ino) ino, parent, name FROM own.entries ANTI JOIN own.directories USING (ino) WHERE type = ${directoryType}),
    placed (ino, parent, path) AS (
      SELECT loose.ino, loose.parent, path || '/' || name FROM loose JOIN own.directories above ON above.ino = loose.parent
      WHERE strlen(path) < ${pathBytesMax}
      UNION ALL SELECT loose.ino, loose.parent, path || '/' || name FROM loose JOIN placed ON placed.ino = loose.parent
      WHERE strlen(path) < ${pathBytesMax})
  FROM placed`;

const dropMovedDirectories = `
  DELETE FROM own.directories WHERE ino IN (
    WITH RECURSIVE moved (ino) AS (
      SELECT ino FROM own.entries SEMI JOIN new_names USING (parent, name) WHERE type = ${directoryType}
      UNION SELECT below.ino FROM own.directories below JOIN moved ON below.parent = moved.ino)
    FROM moved)`;

export interface Mark {
  readonly position: string;
  readonly completeUntilMs: number;
}

/** Takes rows into the staging tables. Each call returns how many. */
export class Loader {
  readonly #names: DuckDBAppender;
  readonly #facts: DuckDBAppender;

  constructor(names: DuckDBAppender, facts: DuckDBAppender) {
    this.#names = names;
    this.#facts = facts;
  }

  addNames({ parents, names, inos }: Names): number {
    const appender = this.#names;
    for (const [at, name] of names.entries()) {
      appender.appendDouble(parents[at] ?? 0);
      appender.appendVarchar(nameText(name));
      appender.appendDouble(inos[at] ?? 0);
      appender.endRow();
    }
    return names.length;
  }

  addFacts({ numbers, acls }: Facts): number {
    const [appender, aclOf] = [this.#facts, new Map(acls)];
    for (let at = 0; at < numbers.length; at += factNames.length) {
      for (let column = 0; column < factNames.length; column++) appender.appendDouble(numbers[at + column] ?? 0);
      appender.appendVarchar(aclOf.get(numbers[at] ?? 0) ?? "");
      appender.endRow();
    }
    return numbers.length / factNames.length;
  }
}

type Fill<Result = void> = (loader: Loader) => Promise<Result>;
/** Work that goes on after a restart. Each has a table with one row of JSON. */
type Work = "build" | "revisits";

async function load<Result>(connection: DuckDBConnection, catalog: "temp" | null, fill: Fill<Result>): Promise<Result> {
  const [names, facts] = [
    await connection.createAppender("new_names", null, catalog),
    await connection.createAppender("new_facts", null, catalog),
  ];
  try {
    return await fill(new Loader(names, facts));
  } finally {
    names.closeSync();
    facts.closeSync();
  }
}

export class Tables {
  readonly #database: Database;
  readonly #version: string;

  constructor(database: Database, nodeId: string) {
    this.#database = database;
    this.#version = `${tablesVersion} ${nodeId}`;
  }

  /** Without its version. Null if it is missing, or has another one. */
  #rowOf(table: Work | "mark"): Promise<unknown[] | null> {
    return this.#database.with({}, async (connection) => {
      const known = await connection.runAndReadAll(`SELECT 1 FROM duckdb_tables() WHERE table_name = '${table}'`);
      const [row] = known.currentRowCount === 0 ? [] : (await connection.runAndReadAll(`FROM own.${table}`)).getRows();
      return row?.[0] === this.#version ? row.slice(1) : null;
    });
  }

  /** Null if the index has to be built. */
  async mark(): Promise<Mark | null> {
    const row = await this.#rowOf("mark");
    return row && { position: String(row[0]), completeUntilMs: Number(row[1]) };
  }

  async progress<Progress>(work: Work): Promise<Progress | null> {
    const row = await this.#rowOf(work);
    return row && (JSON.parse(String(row[0])) as Progress);
  }

  #storing(work: Work, progress: unknown): string {
    return `CREATE OR REPLACE TABLE own.${work} AS SELECT ${quoted(this.#version)} AS version, ${quoted(JSON.stringify(progress))} AS progress`;
  }

  async setProgress(work: Work, progress: unknown): Promise<void> {
    await this.#database.with({}, (connection) => connection.run(this.#storing(work, progress)));
  }

  beginBuild(): Promise<void> {
    return this.#database.with({}, async (connection) => {
      rmSync(join(this.#database.directory, parquetName), { force: true });
      await connection.run(`
        DROP VIEW IF EXISTS inodes; DROP VIEW IF EXISTS files; DROP SCHEMA IF EXISTS own CASCADE;
        DROP TABLE IF EXISTS new_names; DROP TABLE IF EXISTS new_facts; CREATE SCHEMA own;
        ${staging("TABLE")};
        INSERT INTO new_names VALUES (0, '', ${rootInode})`);
    });
  }

  /** `fill` gives some names or inodes. They are committed with the progress that it returns. */
  addToBuild<Progress>(fill: Fill<Progress>): Promise<Progress> {
    return this.#database.with({}, async (connection) => {
      await connection.run("BEGIN");
      const progress = await load(connection, null, fill);
      await connection.run(`${this.#storing("build", progress)}; COMMIT`);
      return progress;
    });
  }

  /** It can be repeated after a kill. Large tables go to the disk, compressed. */
  endBuild(position: string): Promise<void> {
    return this.#database.with({}, async (connection) => {
      await connection.run(`
        CREATE TABLE IF NOT EXISTS own.entries AS ${newEntries};
        CREATE OR REPLACE TABLE own.directories AS SELECT ${rootInode}::BIGINT AS ino, 0::BIGINT AS parent, '' AS path;
        ${placeDirectories};
        BEGIN;
        DROP TABLE new_names; DROP TABLE new_facts; DROP TABLE own.build;
        ${views};
        CREATE TABLE own.mark AS
          SELECT ${quoted(this.#version)} AS version, ${quoted(position)} AS position, 0::BIGINT AS complete_until_ms;
        COMMIT`);
    });
  }

  /** `fill` gives each name and inode once. Returns whether a row has changed. */
  change(mark: Mark, { hasNames, hasDirectories }: { hasNames: boolean; hasDirectories: boolean }, fill: Fill): Promise<boolean> {
    return this.#database.with({}, async (connection) => {
      await connection.run(staging("TEMP TABLE"));
      await load(connection, "temp", fill);
      await connection.run("BEGIN");
      if (hasDirectories) await connection.run(dropMovedDirectories);
      if (hasNames)
        await connection.run("DELETE FROM own.entries old USING new_names new WHERE old.parent = new.parent AND old.name = new.name");
      const { rowsChanged } = await connection.run(`
        UPDATE own.entries old SET ${each((name) => `${name} = new.${name}`)} FROM new_facts new
        WHERE old.ino = new.ino AND (${each((name) => `old.${name}`)}) <> (${each((name) => `new.${name}`)})`);
      if (hasNames) await connection.run(`INSERT INTO own.entries ${newEntries}`);
      if (hasDirectories) await connection.run(placeDirectories);
      await connection.run("UPDATE own.mark SET position = $1, complete_until_ms = $2", [
        mark.position,
        BigInt(Math.floor(mark.completeUntilMs)),
      ]);
      await connection.run("COMMIT");
      return hasNames || rowsChanged > 0;
    });
  }

  /** Files whose `stored` and `tier` can change without an event, by rising number. */
  withData(which: "unpacked" | "all", after: number, limit: number): Promise<InodeNumber[]> {
    const condition = which === "all" ? "allocated > 0 AND tier > 0" : "is_packed = 0";
    return this.#database.with({}, async (connection) => {
      const found = await connection.runAndReadAll(
        `SELECT ino FROM own.entries WHERE ${condition} AND ino > ${after} ORDER BY ino LIMIT ${limit}`,
      );
      return found.getRows().map(([ino]) => Number(ino) as InodeNumber);
    });
  }

  /** Replaces the Parquet file in one step. */
  async publish(completeUntilMs: number): Promise<void> {
    const { directory } = this.#database;
    const draft = join(directory, resultsFolder, parquetName);
    const facts = `KV_METADATA {complete_until: '${new Date(completeUntilMs).toISOString()}'}`;
    try {
      await this.#database.with({}, (connection) =>
        connection.run(`COPY files TO ${quoted(draft)} (FORMAT parquet, COMPRESSION zstd, ${facts})`),
      );
      renameSync(draft, join(directory, parquetName));
    } finally {
      rmSync(draft, { force: true });
    }
  }
}
