/**
 * The uploads and downloads of this tab. They go on while the person visits other pages.
 *
 * Uploads go one after the other, in pieces, because the server gives each request only seconds.
 * Invariant: a transfer counts as done only when the server has said so.
 */
import type { TransferBegun, TransferState } from "@cfs/server";
import { useEffect, useState } from "preact/hooks";
import { base, CallError, post } from "./api.ts";
import { lastName } from "./parts/file-place.tsx";
import type { Place } from "./parts/file-place.tsx";

export interface Transfer {
  readonly key: number;
  readonly name: string;
  /** Null for a download. */
  readonly upload: { readonly file: File; readonly directory: string; readonly onStored: () => void } | null;
  /** Empty until the server has begun it. */
  id: string;
  /** "asking": the name exists, and the person decides. */
  phase: "asking" | "waiting" | "running" | "done" | "failed" | "stopped";
  doneBytes: number;
  totalBytes: number;
  beganMs: number;
  isStopping: boolean;
  error: CallError | null;
}

const piece = { bytesMin: 64 << 10, bytesMax: 4 << 20, aimMs: 1_500 };
/** The server waits for two minutes. */
const retryForMs = 60_000;
const beginTimeoutMs = 200_000;
const listeners = new Set<() => void>();
let transfers: readonly Transfer[] = [];
let uploads: Promise<void> = Promise.resolve();
let lastKey = 0;

export const isActive = ({ phase }: Transfer): boolean => phase === "waiting" || phase === "running";

function changed(): void {
  for (const listener of listeners) listener();
}

export function useTransfers(): readonly Transfer[] {
  const [, setRound] = useState(0);
  useEffect(() => {
    const listener = (): void => setRound((round) => round + 1);
    listeners.add(listener);
    listener();
    return () => void listeners.delete(listener);
  }, []);
  return transfers;
}

async function despiteGaps<Reply>(ask: () => Promise<Reply>): Promise<Reply> {
  for (const untilMs = performance.now() + retryForMs; ; await new Promise((resolve) => setTimeout(resolve, 1_000))) {
    try {
      return await ask();
    } catch (error) {
      if (!(error instanceof CallError && (error.status === 0 || error.code === "BUSY")) || performance.now() > untilMs) throw error;
    }
  }
}

async function followToEnd(transfer: Transfer, id: string): Promise<void> {
  for (let isOver = false; !isOver; changed()) {
    const state = await despiteGaps(() => post<TransferState>(transfer.isStopping ? "transfer-stop" : "transfer-state", { id }));
    [transfer.doneBytes, isOver] = [state.doneBytes, state.isOver];
  }
}

/** A request whose file cannot be read fails like one to a server that is down. */
async function mustBeReadable(bytes: Blob): Promise<void> {
  const read = await bytes.arrayBuffer().catch(() => new ArrayBuffer(0));
  if (read.byteLength === 0)
    throw new CallError(400, { code: "IO", message: "the browser cannot read the file, or it has changed", next: "choose it again" });
}

async function sendPieces(transfer: Transfer, file: File, id: string): Promise<void> {
  let stepBytes = piece.bytesMin;
  const sendNext = async (): Promise<void> => {
    const [offsetBytes, beganMs, wantedBytes] = [transfer.doneBytes, performance.now(), stepBytes];
    // The browser streams a slice from its disk. An ArrayBuffer would pass through the page.
    const bytes = file.slice(offsetBytes, offsetBytes + wantedBytes);
    // After a failure, the next attempt is small.
    stepBytes = piece.bytesMin;
    try {
      await post("upload-piece", bytes, { headers: { "x-cfs-transfer": id, "x-cfs-offset": String(offsetBytes) } });
    } catch (error) {
      await mustBeReadable(bytes);
      throw error;
    }
    const factor = Math.min(4, piece.aimMs / (performance.now() - beganMs));
    stepBytes = Math.max(piece.bytesMin, Math.min(piece.bytesMax, Math.floor(wantedBytes * factor)));
    transfer.doneBytes += bytes.size;
  };
  for (; transfer.doneBytes < file.size && !transfer.isStopping; changed()) await despiteGaps(sendNext);
}

/** `move` does this tab's part between the begin and the end. */
async function run(transfer: Transfer, call: string, request: object, move: (id: string) => Promise<void> | void): Promise<void> {
  if (transfer.phase !== "waiting") return;
  try {
    const begun = await post<TransferBegun>(call, request, { timeoutMs: beginTimeoutMs });
    const { id } = begun;
    Object.assign(transfer, { id, phase: "running", totalBytes: begun.sizeBytes, beganMs: performance.now() });
    changed();
    if (!transfer.isStopping) await move(id);
    await followToEnd(transfer, id);
    transfer.phase = "done";
    transfer.upload?.onStored();
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    const phase = error.code === "EXISTS" ? "asking" : "failed";
    [transfer.phase, transfer.error] = transfer.isStopping && error.message === "it was stopped" ? ["stopped", null] : [phase, error];
    // Otherwise the server would keep its place for two minutes.
    if (transfer.id !== "") await post("transfer-stop", { id: transfer.id }).catch(() => undefined);
  }
  changed();
}

function add(name: string, upload: Transfer["upload"]): Transfer {
  const figures = { doneBytes: 0, totalBytes: upload?.file.size ?? 0, beganMs: 0 };
  const transfer: Transfer = { key: ++lastKey, id: "", name, upload, phase: "waiting", ...figures, isStopping: false, error: null };
  transfers = [...transfers, transfer];
  changed();
  return transfer;
}

export function startUpload(upload: NonNullable<Transfer["upload"]>, mayReplace = false): void {
  const { file, directory } = upload;
  const transfer = add(file.name, upload);
  const request = { directory, name: file.name, sizeBytes: file.size, contentType: file.type, mayReplace };
  const runUnlessStopped = async (): Promise<void> => {
    if (transfer.isStopping) transfer.phase = "stopped";
    changed();
    await run(transfer, "upload-begin", request, (id) => sendPieces(transfer, file, id));
  };
  uploads = uploads.then(runUnlessStopped).catch(reportError);
}

/** The browser writes the file itself, so its size does not count in the memory of the page. */
export function startDownload(place: Place): void {
  const save = (id: string): void =>
    Object.assign(document.createElement("a"), { href: `${base}api/download/${id}`, download: "" }).click();
  run(add(lastName(place.path), null), "download-begin", place, save).catch(reportError);
}

export function stopTransfers(stopped: readonly Transfer[]): void {
  for (const transfer of stopped) transfer.isStopping = true;
  changed();
}

export function forgetTransfers(forgotten: readonly Transfer[] = transfers): void {
  const keys = new Set(forgotten.map(({ key }) => key));
  transfers = transfers.filter(({ key }) => !keys.has(key));
  stopTransfers(forgotten);
}

/** The uploads of this tab that the server has not called stored, and that nobody has stopped. */
export function unconfirmedUploadCount(): number {
  return transfers.filter((one) => one.upload !== null && (isActive(one) || one.phase === "failed")).length;
}

const activeUploads = (): Transfer[] => transfers.filter((transfer) => transfer.upload !== null && isActive(transfer));

addEventListener("beforeunload", (event) => {
  if (activeUploads().length > 0) event.preventDefault();
});

// The server would hold their space for two minutes. Downloads go on without the page.
addEventListener("pagehide", () => {
  const left = activeUploads();
  stopTransfers(left);
  for (const { id } of left) if (id !== "") post("transfer-stop", { id }, { keepalive: true }).catch(() => undefined);
});
