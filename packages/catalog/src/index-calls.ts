/** The admin calls about the index, on the coordinator. */
import { createReadStream } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import type { AdminService, FileSums, IndexQueryReply, IndexQueryRequest, IndexState } from "@cfs/api";
import { CfsError, idsOfGrants, mayActAs } from "@cfs/core";
import type { CallContext, Handlers } from "@cfs/rpc";
import type { Catalog } from "./catalog.ts";
import type { IndexerProcess } from "./indexer-process.ts";
import { resultsFolder } from "./protocol.ts";

export type IndexCalls = Pick<
  Handlers<AdminService>,
  "indexStatus" | "indexReset" | "indexQuery" | "indexUsers" | "indexUsage" | "indexAges"
>;

const pieceBytes = 256 << 10;
const noSums: FileSums = { files: 0, directories: 0, sizeBytes: 0, allocatedBytes: 0, storedBytes: 0 };
const noPiece: IndexQueryReply = { index: null, columns: [], rowCount: 0, isCut: false, rows: [], parquet: new Uint8Array(0) };
let lastId = 0;

/** The state is taken first, so an answer is never older than it says. */
async function ask<Answer>(
  catalog: Catalog,
  { fresh, signal, id = ++lastId }: { readonly fresh: boolean; readonly signal: AbortSignal; readonly id?: number },
  question: (calls: IndexerProcess["calls"], id: number) => Promise<Answer>,
  none: Answer,
): Promise<Answer & { readonly index: IndexState }> {
  const indexer = await catalog.ready(fresh);
  const index = catalog.state;
  signal.throwIfAborted();
  if (indexer === null || index.state !== "ready")
    return { ...none, index: index.state === "ready" ? { ...index, state: "starting" } : index };
  // An indexer that has ended has nothing to cancel.
  const cancel = (): void => void indexer.calls.cancel(id).catch(() => undefined);
  signal.addEventListener("abort", cancel);
  try {
    return { ...(await question(indexer.calls, id)), index };
  } finally {
    signal.removeEventListener("abort", cancel);
  }
}

async function* piecesOf(path: string, isParquet: boolean): AsyncGenerator<IndexQueryReply, void, void> {
  let rest = "";
  for await (const piece of createReadStream(path, { highWaterMark: pieceBytes, ...(isParquet ? {} : { encoding: "utf8" }) })) {
    const rows = isParquet ? [] : `${rest}${piece as string}`.split("\n");
    rest = rows.pop() ?? "";
    yield { ...noPiece, rows, ...(isParquet ? { parquet: piece as Uint8Array } : {}) };
  }
}

/** The result waits in a file, so a slow reader does not count against the time limit. */
async function* query(catalog: Catalog, request: IndexQueryRequest, signal: AbortSignal): AsyncGenerator<IndexQueryReply, void, void> {
  const id = ++lastId;
  const path = join(catalog.directory, resultsFolder, String(id));
  const none = { columns: [], rowCount: 0, isCut: false };
  const head = await ask(catalog, { ...request, signal, id }, (calls) => calls.query(id, request), none);
  if (head.index.state !== "ready") return yield { ...noPiece, ...head };
  try {
    yield { ...noPiece, ...head };
    yield* piecesOf(path, request.asParquet);
  } finally {
    await rm(path, { force: true });
  }
}

export function indexCalls(catalog: Catalog): IndexCalls {
  const noUsage = { directories: [], directoryCount: 0, total: noSums, above: noSums, closedCount: 0 };
  return {
    indexStatus: async () => ({ index: catalog.state }),
    indexReset: ({ rebuild }) => catalog.reset(rebuild).then(() => ({ index: catalog.state })),
    indexQuery: (request, { signal }) => query(catalog, request, signal),
    indexUsers: (request, { signal }) =>
      ask(catalog, { ...request, signal }, (calls, id) => calls.users(id, request), { users: [], total: noSums }),
    indexUsage: (request, { signal }) => ask(catalog, { ...request, signal }, (calls, id) => calls.usage(id, request), noUsage),
    indexAges: (request, { signal }) => ask(catalog, { ...request, signal }, (calls, id) => calls.ages(id, request), { ages: [] }),
  };
}

/**
 * A machine may ask for the usage only as a user that it may act as. The node that was asked has to
 * check that, because the coordinator sees only that node.
 */
export function withCheckedCallers<Calls extends Pick<IndexCalls, "indexUsage">>(calls: Calls): Calls {
  const indexUsage: IndexCalls["indexUsage"] = async (request, context: CallContext) => {
    const [{ identity }, { caller }] = [context, request];
    const seesAllNames =
      identity === null || identity.role === "node" || identity.grants.some((one) => one === "admin" || one === "operator");
    const ids = seesAllNames ? null : idsOfGrants(identity.grants);
    if (ids !== null && !(caller && [caller.uid, caller.gid, ...caller.groups].every((id) => mayActAs(ids, id)))) {
      throw new CfsError("ACCESS_DENIED", "the certificate of this machine does not allow it to ask as this user", {
        details: { next: "name a path inside a mount: cfs du PATH" },
      });
    }
    return await calls.indexUsage(request, context);
  };
  return { ...calls, indexUsage };
}
