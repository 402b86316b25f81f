/** The users, groups and numbers of `cfs admin quota` and `cfs admin key`. */
import { shownText } from "@cfs/core";
import { runProgram } from "../setup/run-program.ts";
import { UsageError } from "./parse.ts";

/** The next number means "no id" to the kernel. */
const idMax = 0xffff_fffe;

/** K, M and G are powers of 1,000 here. */
export function parseCount(text: string): number {
  const [, digits, unit = ""] = /^(\d+(?:\.\d+)?)([kmg])?$/i.exec(text.trim()) ?? [];
  const count = Number(`${digits}e${unit === "" ? 0 : 3 * ("kmg".indexOf(unit.toLowerCase()) + 1)}`);
  if (Number.isSafeInteger(count)) return count;
  throw new UsageError(`"${text}" is not a number of inodes; expected a whole number, also with K, M or G, such as 50M`);
}

/** The names that this machine has for the first thousand ids. */
export async function ownerNames(
  kind: "user" | "group",
  ids: readonly number[],
  signal: AbortSignal,
): Promise<ReadonlyMap<number, string>> {
  if (ids.length === 0) return new Map();
  const lookUp = ["getent", kind === "user" ? "passwd" : "group", ...ids.slice(0, 1_000).map(String)];
  // It also fails when it knows only some of them.
  const { out } = await runProgram(lookUp, { signal, timeoutMs: 2_000 });
  return new Map([...out.matchAll(/^([^:\n]+):[^:\n]*:(\d+):/gm)].map(([, name = "", id]) => [Number(id), name]));
}

/** A number, or a name that this machine knows. */
export async function ownerId(kind: "user" | "group", text: string, signal: AbortSignal): Promise<number> {
  if (/^\d+$/.test(text)) {
    if (Number(text) <= idMax) return Number(text);
    throw new UsageError(`${text} is not the id of a ${kind}; the largest one is ${idMax}`);
  }
  const lookUp = ["getent", kind === "user" ? "passwd" : "group", "--", text];
  const [, , id = ""] = /^[^\0\s+-][^\0]*$/.test(text) ? (await runProgram(lookUp, { signal, timeoutMs: 10_000 })).out.split(":") : [];
  if (/^\d+$/.test(id)) return Number(id);
  throw new UsageError(`this machine knows no ${kind} "${shownText(text)}"; check the name, or give the number`);
}

/** For a user that `ownerId` has accepted. A number stands for the group with the same number. */
export async function primaryGroup(user: string, signal: AbortSignal): Promise<number> {
  if (/^\d+$/.test(user)) return Number(user);
  const [, , , id = ""] = (await runProgram(["getent", "passwd", "--", user], { signal, timeoutMs: 10_000 })).out.split(":");
  return ownerId("group", id, signal);
}
