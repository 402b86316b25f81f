/**
 * The records that say on which files an NFSv3 machine has locks. They lie in the list of clients.
 * A gateway of 0.4.0 takes them for clients that never come back.
 *
 *   held FILE CLIENT                      the machine may have locks on the file
 *   lost FILE PROCESS BEGIN END CLIENT    a process trusts a lock that it does not have
 *
 * FILE is the tag of the share and the id in hex, or "*" for all files. The numbers are decimal.
 */

export interface HeldFile {
  readonly file: string;
  readonly client: string;
}

export interface LostLock extends HeldFile {
  readonly name: string;
  readonly begin: bigint;
  readonly end: bigint;
}

export type FileRecord = HeldFile | LostLock;

export const allFiles = "*";

export function encodeFileRecord(record: FileRecord): string {
  const { file, client } = record;
  return "name" in record ? `lost ${file} ${record.name} ${record.begin} ${record.end} ${client}` : `held ${file} ${client}`;
}

/** Null for the record of a client. */
export function decodeFileRecord(text: string): FileRecord | null {
  const [, file, name, begin = "", end = "", client = ""] = /^(?:held|lost) (\S+) (?:(\d+) (\d+) (\d+) )?(nlm .*)$/s.exec(text) ?? [];
  if (file === undefined) return null;
  return name === undefined ? { file, client } : { file, client, name, begin: BigInt(begin), end: BigInt(end) };
}
