/** The users and groups that commands take, by name or by number. */
import { shownText } from "@cfs/core";
import { runProgram } from "../setup/run-program.ts";
import { parseOwnerId, UsageError } from "./parse.ts";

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
  if (/^\d+$/.test(text.trim())) return parseOwnerId(text);
  const lookUp = ["getent", kind === "user" ? "passwd" : "group", "--", text];
  const [, , id = ""] = /^[^\0\s+-][^\0]*$/.test(text) ? (await runProgram(lookUp, { signal, timeoutMs: 10_000 })).out.split(":") : [];
  if (/^\d+$/.test(id)) return Number(id);
  throw new UsageError(`this machine knows no ${kind} "${shownText(text)}"; check the name, or give the number`);
}

/** For a user that `ownerId` has accepted. A number stands for the group with the same number. */
export async function primaryGroup(user: string, signal: AbortSignal): Promise<number> {
  if (/^\d+$/.test(user.trim())) return Number(user);
  const [, , , id = ""] = (await runProgram(["getent", "passwd", "--", user], { signal, timeoutMs: 10_000 })).out.split(":");
  return ownerId("group", id, signal);
}

/** USER or USER:GROUP. A user alone comes with its primary group. */
export async function ownerOf(text: string, signal: AbortSignal): Promise<{ readonly uid: number; readonly gid: number }> {
  const [user = "", group = "", ...rest] = text.split(":").map((part) => part.trim());
  if (user === "" || rest.length > 0) throw new UsageError(`"${shownText(text)}" is not an owner; expected USER or USER:GROUP`);
  const uid = await ownerId("user", user, signal);
  return { uid, gid: await (group === "" ? primaryGroup(user, signal) : ownerId("group", group, signal)) };
}
