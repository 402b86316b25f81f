/**
 * The requests with which the dashboard uploads and downloads files (docs/adr/0138-transfers.md).
 *
 * Invariants: a transfer belongs to the sign-in that has begun it. The audit log has it before a
 * byte moves. Content leaves only as an attachment without a type, so no browser runs it.
 */
import { randomBytes } from "node:crypto";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { TransferPlanReply, TransferPlanRequest } from "@cfs/api";
import { CfsError, RecentMap, waitAtMost } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import { callingTenant } from "@cfs/trust";
import type { TransferBegun, TransferState } from "./contract.ts";
import type { LinkParts } from "./links.ts";
import type { Visitor } from "./sign-ins.ts";
import { namesOf, parsePath } from "../files/reach.ts";
import { spelledPath } from "../policies/policy-paths.ts";
import { peerName } from "../trust/cluster-trust.ts";
import type { Courier } from "../transfers/courier.ts";
import type { Order } from "../transfers/courier-protocol.ts";
import { Transfer } from "../transfers/transfer.ts";

export interface TransferParts extends Pick<LinkParts, "clock" | "logger" | "trust"> {
  readonly courier: Pick<Courier, "move">;
}

export interface Asker {
  readonly visitor: Visitor;
  readonly cookie: string;
  readonly peer: string;
  readonly address: string;
  /** Null while the sign-in counts. */
  readonly lostAccess: () => CfsError | null;
  /** The admin call, with the rights of the visitor. */
  readonly plan: (request: TransferPlanRequest) => Promise<TransferPlanReply>;
}

interface Entry {
  readonly transfer: Transfer;
  readonly asker: Asker;
  /** Of a download, in bytes. Null for an upload. */
  readonly name: string | null;
  readonly path: string;
}

type Json = Readonly<Record<string, unknown>>;

export const pieceBytesMax: number = 4 << 20;
export const transferCalls: readonly string[] = ["upload-begin", "download-begin", "transfer-state", "transfer-stop"];
const runningMax = 16;
const ofAllTenantsMax = 12;
/** A browser opens six connections, and the page needs some of them. */
const ofOneSignInMax = 4;
const stateWaitMs = 500;

/** Any name stays one value of one header. Bytes that are no UTF-8 become a replacement mark. */
export function attachmentHeader(nameBytes: string): string {
  const name = Buffer.from(nameBytes, "latin1")
    .toString()
    .replaceAll(/[\p{Cc}\p{Bidi_Control}\\/]/gu, "_");
  const escaped = encodeURIComponent(name).replaceAll(/['()*]/g, (mark) => `%${mark.charCodeAt(0).toString(16)}`);
  return `attachment; filename="${name.replaceAll(/[^\w .-]/g, "_")}"; filename*=UTF-8''${escaped}`;
}

function textOf(json: Json, field: string): string {
  const { [field]: value = "" } = json;
  if (typeof value === "string" && value.isWellFormed()) return value;
  throw new CfsError("INVALID", `the field ${field} must be a text`);
}

function uploadOf(json: Json, address: string): { readonly path: string; readonly upload: Order["upload"] } {
  const [name, type, { sizeBytes }] = [textOf(json, "name"), textOf(json, "contentType"), json];
  if (name === "" || name.includes("/")) throw new CfsError("INVALID", "an upload needs a name without a slash");
  if (typeof sizeBytes !== "number" || !Number.isSafeInteger(sizeBytes) || sizeBytes < 0)
    throw new CfsError("INVALID", "an upload needs its size in bytes");
  const contentType = /^[\w.+-]{1,127}\/[\w.+-]{1,127}$/.test(type) ? type : "";
  const path = `${textOf(json, "directory")}/${spelledPath(Buffer.from(name).toString("latin1"))}`;
  return { path, upload: { sizeBytes, contentType, mayReplace: json["mayReplace"] === true, address } };
}

function placeOf({ top, below, bucketDepth, tenant, encryption, consistencyPoint: cut, inode }: TransferPlanReply): Order["place"] {
  const old = inode === 0 ? undefined : { cut, ino: inode as InodeNumber };
  return { top: top as InodeNumber, names: namesOf(parsePath(below)), bucketDepth, tenant, hasPlainDrive: encryption === "plain", old };
}

export class TransferRoutes {
  readonly #parts: TransferParts;
  readonly #running = new Map<string, Entry>();
  /** The page still has to ask for their outcome. */
  readonly #ended = new RecentMap<string, Entry>(256);

  constructor(parts: TransferParts) {
    this.#parts = parts;
  }

  /** `name` is one of `transferCalls`. */
  async call(name: string, json: Json, asker: Asker): Promise<TransferBegun | TransferState> {
    if (name.endsWith("-begin")) return this.#begin(name === "upload-begin", json, asker);
    const { transfer } = this.#entry(textOf(json, "id"), asker.cookie);
    if (name === "transfer-stop") transfer.stop(new CfsError("INTERRUPTED", "it was stopped"));
    await waitAtMost(this.#parts.clock, stateWaitMs, Promise.allSettled([transfer.whenOver()]));
    if (transfer.outcome) throw transfer.outcome;
    return { doneBytes: transfer.doneBytes, isOver: transfer.outcome === null };
  }

  /** The body is the piece. */
  async receive(request: IncomingMessage, cookie: string): Promise<object> {
    const { "x-cfs-transfer": id = "", "x-cfs-offset": offset = "", "content-length": length = "" } = request.headers;
    const { transfer, name } = this.#entry(String(id), cookie);
    if (name !== null || !/^\d{1,16}$/.test(String(offset)) || !(Number(length) > 0 && Number(length) <= pieceBytesMax))
      throw new CfsError("INVALID", `a piece needs an upload, its offset, and a Content-Length of 1 to ${pieceBytesMax} bytes`);
    await transfer.receive(Number(offset), Number(length), async () => Buffer.concat((await request.toArray()) as Buffer[]));
    return {};
  }

  /** A link cannot carry the header of the sign-in, so its id takes that place, and works once. */
  send(id: string, cookie: string, response: ServerResponse): void {
    const { transfer, name } = this.#entry(id, cookie);
    if (name === null || !transfer.awaitsFetch) throw new CfsError("NOT_FOUND", "this link was used, or is too old");
    response.writeHead(200, {
      "content-type": "application/octet-stream",
      "content-length": transfer.sizeBytes,
      "content-disposition": attachmentHeader(name),
      "content-security-policy": "sandbox; default-src 'none'; frame-ancestors 'none'",
    });
    transfer.sendTo(response);
  }

  #entry(id: string, cookie: string): Entry {
    const entry = this.#running.get(id) ?? this.#ended.get(id);
    if (entry?.asker.cookie === cookie) return entry;
    throw new CfsError("NOT_FOUND", "this server does not know the transfer", { details: { next: "begin it again in the dashboard" } });
  }

  #mustHaveRoom({ visitor }: Asker): void {
    const all = [...this.#running.values()].map(({ asker }) => asker.visitor);
    const tenant = callingTenant(visitor);
    const own = all.filter((other) => other === visitor || (tenant !== null && callingTenant(other) === tenant));
    const ofTenants = tenant === null ? [] : all.filter((other) => callingTenant(other) !== null);
    if (all.length >= runningMax || own.length >= ofOneSignInMax || ofTenants.length >= ofAllTenantsMax)
      throw new CfsError("BUSY", "too many uploads and downloads run", { details: { next: "wait for them, and try again" } });
  }

  /** A page that has gone may not have said so, and its upload holds the space of the retry. */
  async #endEarlierUploads({ cookie }: Asker, path: string): Promise<void> {
    const earlier = [...this.#running.values()].filter((one) => one.name === null && one.asker.cookie === cookie && one.path === path);
    for (const { transfer } of earlier) transfer.stop(new CfsError("INTERRUPTED", "you have begun another upload to this path"));
    await Promise.allSettled(earlier.map(({ transfer }) => transfer.whenOver()));
  }

  async #begin(isUpload: boolean, json: Json, asker: Asker): Promise<TransferBegun> {
    const { path, upload } = isUpload ? uploadOf(json, asker.address) : { path: textOf(json, "path"), upload: null };
    const snapshot = textOf(json, "snapshot");
    const plan = await asker.plan({ path, snapshot, isUpload });
    if (isUpload) await this.#endEarlierUploads(asker, plan.path);
    this.#mustHaveRoom(asker);
    const [id, place] = [randomBytes(24).toString("base64url"), placeOf(plan)];
    const transfer = new Transfer(this.#parts.clock, upload?.sizeBytes ?? 0, asker.lostAccess);
    const entry = { transfer, asker, path: plan.path, name: isUpload ? null : (place.names.at(-1) ?? "") };
    this.#running.set(id, entry);
    const end = (outcome: CfsError | null): void => {
      this.#running.delete(id);
      this.#ended.set(id, entry);
      transfer.end(outcome);
    };
    const object = JSON.stringify({ path: plan.path, ...(snapshot !== "" && { snapshot }), mayReplace: upload?.mayReplace });
    this.#moveAudited(entry, { place, upload }, object).then(
      () => end(null),
      (reason: unknown) => end(CfsError.from(reason)),
    );
    await transfer.whenReady();
    return { id, sizeBytes: transfer.sizeBytes };
  }

  async #moveAudited({ transfer, asker: { visitor, peer } }: Entry, order: Order, object: string): Promise<void> {
    const { trust, courier, logger } = this.#parts;
    const who = visitor.identity === null ? peer : `${peerName(visitor.identity)} at ${peer}`;
    const write = async (result: string): Promise<void> =>
      trust?.audit.write({ who, did: order.upload === null ? "download file" : "upload file", object, result });
    // The file has moved by then, so a failure of the log must not become its outcome.
    const writeLast = (result: string): Promise<void> =>
      write(result).catch((reason: unknown) =>
        logger.warn("the end of a transfer was not audited", { reason: CfsError.from(reason).text }),
      );
    await write("begun");
    try {
      await courier.move(order, transfer);
    } catch (reason) {
      await writeLast(CfsError.from(reason).message);
      throw reason;
    }
    await writeLast("ok");
  }
}
