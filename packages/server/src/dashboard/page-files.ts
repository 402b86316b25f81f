/**
 * The built files of @cfs/dashboard. They are read at the start, because an upgrade replaces them
 * under a server that runs. No request ever names a path on the disk.
 */
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { extname } from "node:path";

export interface PageFile {
  readonly type: string;
  readonly tag: string;
  readonly bytes: Buffer;
}

const folder = new URL("../../../dashboard/dist/page/", import.meta.url);
const typeByEnding: Readonly<Record<string, string>> = {
  ".html": "text/html; charset=utf-8",
  ".js": "text/javascript; charset=utf-8",
  ".css": "text/css; charset=utf-8",
  ".svg": "image/svg+xml",
  ".png": "image/png",
};

export function pageFileOf(name: string, bytes: Buffer): PageFile {
  const type = typeByEnding[extname(name)] ?? "application/octet-stream";
  return { type, bytes, tag: `"${createHash("sha256").update(bytes).digest("base64url")}"` };
}

/** By name. Empty in a checkout that has not built them. */
export function readPageFiles(): ReadonlyMap<string, PageFile> {
  const files = new Map<string, PageFile>();
  for (const name of existsSync(folder) ? readdirSync(folder) : []) {
    if (extname(name) in typeByEnding) files.set(name, pageFileOf(name, readFileSync(new URL(name, folder))));
  }
  return files;
}
