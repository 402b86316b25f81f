/** From the fields of the settings to a wish and its commands, and from a plan to what it costs. */
import type { PolicyChange, PolicyStep, PolicyWish } from "@cfs/api";
import { counted } from "@cfs/core/format";
import { policyNames, settingNamed, settingsOf } from "@cfs/core/typed-changes";
import { commandLine } from "./typed.ts";

export type Texts = Readonly<Record<string, string>>;

/** It names only what was edited, so it does not undo what somebody else changes meanwhile. */
export function wishOf(path: string, own: Texts, edits: Texts): PolicyWish {
  const changed = Object.entries(edits).filter(([name, text]) => text.trim() !== (own[name] ?? ""));
  return {
    path,
    set: changed.filter(([, text]) => text.trim() !== "").map(([name, text]) => `${name}=${text.trim()}`),
    unset: changed.filter(([, text]) => text.trim() === "").map(([name]) => name),
  };
}

export function commandsOf({ path, set, unset }: PolicyWish): string[] {
  if (unset.length === 0) return [commandLine("policy set", path, ...(set.length === 0 ? ["NAME=VALUE"] : set))];
  // A record whose one limit gives way to another must not be empty in between.
  const isSwapped = (name: string): boolean =>
    settingNamed(name).isLimit === true && set.some((word) => word.startsWith(`${settingNamed(name).policy}.`));
  const first = unset.filter((name) => !isSwapped(name));
  const second = [...set, ...unset.filter(isSwapped).map((name) => `${name}=none`)];
  return [
    ...(first.length > 0 ? [commandLine("policy unset", path, ...first)] : []),
    ...(second.length > 0 ? [commandLine("policy set", path, ...second)] : []),
  ];
}

function lossOf({ name, before, after }: PolicyChange): string | undefined {
  // A newer coordinator may have a setting that this page lacks.
  const setting = policyNames.flatMap(settingsOf).find((one) => one.name === name);
  if (setting === undefined) return undefined;
  const { policy, type, loss } = setting;
  if (policy === "retention")
    return name === "retention" && after === "" ? "new files are not locked any more" : "nobody can undo the lock of a file";
  if (after === "")
    return policy === "trash" ? "files deleted from now on are gone at once, unless a directory above has a trash" : undefined;
  if (before === "") return policy === "cache" ? loss : undefined;
  return type.parse(after) < type.parse(before) ? loss : undefined;
}

/** What cannot be undone afterwards. With any of it, the form asks for the name. */
export function lossesOf(steps: readonly PolicyStep[]): string[] {
  const losses = steps.flatMap(({ changes, expiredCount = 0 }) =>
    expiredCount > 0
      ? `this deletes ${counted(expiredCount, "scheduled snapshot")} at once`
      : changes.flatMap((change) => lossOf(change) ?? []),
  );
  return [...new Set(losses)];
}
