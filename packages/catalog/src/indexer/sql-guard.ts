/**
 * Judges the SQL of an administrator by the tree that DuckDB's own parser makes of it.
 *
 * This is the first guard, and it gives the clear messages. Behind it, the transaction is
 * read-only, and the database reaches no other file (database.ts).
 */
import { CfsError } from "@cfs/core";
import type { DuckDBConnection } from "@duckdb/node-api";

/** They only compute. Others read files, run other SQL, or change the state of the database. */
const tableFunctions: readonly string[] = ["generate_series", "json_each", "json_tree", "range", "unnest"];
/** It binds any SQL that it is given as text. */
const refusedFunction = "json_serialize_plan";
const readingNodes = /^(?:SELECT|SET_OPERATION|RECURSIVE_CTE|CTE)_NODE$/;

interface Parsed {
  readonly error_type?: string;
  readonly error_message?: string;
  readonly statements?: readonly unknown[];
}

interface Node {
  readonly type?: unknown;
  readonly function_name?: unknown;
  readonly function?: Node;
  readonly qualified_name?: { readonly path?: readonly string[] };
}

function refused(what: string): CfsError {
  return new CfsError("NOT_PERMITTED", `a query may only read the index, and this one ${what}`, {
    details: { next: "give one SELECT on the tables files and inodes" },
  });
}

function checkNode({ type, function_name: name, function: called, qualified_name: qualified }: Node): void {
  if (typeof type === "string" && type.endsWith("_NODE") && !readingNodes.test(type)) throw refused("changes a table");
  if (String(name).toLowerCase() === refusedFunction) throw refused(`calls ${refusedFunction}`);
  const tableFunction = String(called?.function_name).toLowerCase();
  if (type === "TABLE_FUNCTION" && !tableFunctions.includes(tableFunction)) throw refused(`calls ${tableFunction.slice(0, 100)}`);
  if (qualified?.path?.some((part) => part.includes("/")) === true) throw refused("names a file");
}

export async function mustOnlyRead(connection: DuckDBConnection, sql: string): Promise<void> {
  // DuckDB would see only what stands before it.
  if (sql.includes("\0")) throw new CfsError("INVALID", "the query contains a NUL byte");
  const tree = await connection.runAndReadAll("SELECT json_serialize_sql($1::VARCHAR, skip_null := true, skip_empty := true)", [sql]);
  const { error_type: errorType, error_message: message = "", statements = [] } = JSON.parse(String(tree.getRows()[0]?.[0])) as Parsed;
  if (errorType === "not implemented") throw refused("is no SELECT");
  if (errorType !== undefined) throw new CfsError("INVALID", message.slice(0, 1_000), { details: { next: "see: cfs admin query --help" } });
  if (statements.length !== 1) throw refused(`has ${statements.length} statements`);
  for (const open = [...statements]; open.length > 0;) {
    const node = open.pop();
    if (typeof node !== "object" || node === null) continue;
    checkNode(node);
    for (const child of Object.values(node)) open.push(child);
  }
}
