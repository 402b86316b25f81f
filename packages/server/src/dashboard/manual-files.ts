/**
 * The pages of the manual. Each is read when a browser asks for it, so they cost a server neither
 * start time nor memory. They are public, and need no sign-in.
 *
 * Invariant: a name has no dot but that of its ending, so it cannot leave the folder.
 */
import { readFile } from "node:fs/promises";
import { pageFileOf } from "./page-files.ts";
import type { PageFile } from "./page-files.ts";

const folder = new URL("../../../dashboard/dist/manual/", import.meta.url);
const namePattern = /^([\w-]{1,40}\/)?[\w-]{1,100}\.(html|png|css|js)$/;

/** `name` is the path below /dashboard/manual/. Undefined if there is no such file. */
export async function readManualFile(name: string): Promise<PageFile | undefined> {
  if (!namePattern.test(name)) return undefined;
  // An upgrade may have removed the folder under this server.
  const bytes = await readFile(new URL(name, folder)).catch(() => undefined);
  return bytes && pageFileOf(name, bytes);
}
