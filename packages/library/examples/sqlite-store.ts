/**
 * An example of a store for `cfs gateway nfs`: content and metadata in one file of SQLite. Its
 * calls block the gateway while they run, so a store for heavy use should return promises.
 */
import { appendFileSync, existsSync, statfsSync } from "node:fs";
import { resolve } from "node:path";
import { DatabaseSync } from "node:sqlite";
import type { ContentStore, MetadataStore, Store, StoredRecord, StoreSettings } from "cfs/store";

function contentIn(db: DatabaseSync): ContentStore {
  const range = db.prepare("SELECT substr(bytes, ? + 1, ?) AS bytes FROM objects WHERE key = ?");
  const keys = db.prepare("SELECT key FROM objects WHERE instr(key, ?) = 1");
  return {
    put: (key, bytes) => void db.prepare("REPLACE INTO objects VALUES (?, ?)").run(key, bytes),
    get: (key, offsetBytes, lengthBytes) => (range.get(offsetBytes, lengthBytes, key)?.["bytes"] ?? null) as Uint8Array | null,
    delete: (key) => void db.prepare("DELETE FROM objects WHERE key = ?").run(key),
    list: (prefix) => keys.all(prefix).map((row) => row["key"] as string),
  };
}

function metadataIn(db: DatabaseSync, tree: string): MetadataStore {
  // Node can bind an empty array as NULL.
  const put = db.prepare("REPLACE INTO records VALUES (?, ?, coalesce(?, x''))");
  const remove = db.prepare("DELETE FROM records WHERE tree = ? AND key = ?");
  return {
    load: () => db.prepare("SELECT key, value FROM records WHERE tree = ?").all(tree) as unknown as StoredRecord[],
    commit(changes) {
      db.exec("BEGIN");
      try {
        for (const { key, value } of changes) {
          if (value === null) remove.run(tree, key);
          else put.run(tree, key, value);
        }
        db.exec("COMMIT");
      } finally {
        if (db.isTransaction) db.exec("ROLLBACK");
      }
    },
  };
}

// oxlint-disable-next-line import/no-default-export -- the gateway calls it.
export default function open({ options: { file }, directory }: StoreSettings): Store {
  if (typeof file !== "string") throw new Error('the option "file" must name the database');
  const path = resolve(directory, file);
  // It has the files of all users.
  if (!existsSync(path)) appendFileSync(path, "", { mode: 0o600 });
  const db = new DatabaseSync(path);
  try {
    // The exclusive lock keeps a second gateway out, and ends with the process.
    db.exec(`PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = EXTRA; PRAGMA auto_vacuum = FULL;
      BEGIN EXCLUSIVE;
      CREATE TABLE IF NOT EXISTS objects (key TEXT PRIMARY KEY, bytes BLOB);
      CREATE TABLE IF NOT EXISTS records (tree TEXT, key BLOB, value BLOB, PRIMARY KEY (tree, key));
      COMMIT`);
  } catch (reason) {
    db.close();
    throw reason;
  }
  return {
    content: contentIn(db),
    openMetadata: (tree) => metadataIn(db, tree),
    freeBytes() {
      const { bavail, bsize } = statfsSync(path);
      return bavail * bsize;
    },
    close: () => db.close(),
  };
}
