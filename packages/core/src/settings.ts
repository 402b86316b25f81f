/** Reads, prints and checks the settings of one directory, by the table of settings. */
import { CfsError } from "./errors.ts";
import { policyTable } from "./setting-table.ts";
import type { PolicyName, Setting, SettingName, SettingValues } from "./setting-table.ts";
import { orNoLimit, UsageError } from "./typed-values.ts";

type Value = SettingValues[SettingName];

export type Settings = { readonly [Name in SettingName]?: SettingValues[Name] | undefined };
/** Null removes a setting. One that is absent stays as it is. */
export type SettingsPatch = { readonly [Name in SettingName]?: SettingValues[Name] | null | undefined };

export interface NamedSetting extends Setting<Value> {
  readonly name: SettingName;
  readonly policy: PolicyName;
}

export const policyNames: readonly PolicyName[] = Object.keys(policyTable) as PolicyName[];

const allSettings: readonly NamedSetting[] = policyNames.flatMap((policy) =>
  Object.entries<Setting<Value>>(policyTable[policy].settings).map(([name, setting]) => ({
    ...setting,
    name: name as SettingName,
    policy,
  })),
);

export function settingsOf(policy: PolicyName): NamedSetting[] {
  return allSettings.filter((one) => one.policy === policy);
}

/** A word also stands for the names that go on after a dot: "quota" for all of a quota. */
export function settingsUnder(word: string): NamedSetting[] {
  const found = allSettings.filter(({ name }) => `${name}.`.startsWith(`${word.trim().toLowerCase()}.`));
  if (found.length > 0) return found;
  throw new UsageError(`"${word}" is not a setting; expected ${allSettings.map(({ name }) => name).join(", ")}`);
}

export function settingNamed(word: string): NamedSetting {
  const near = settingsUnder(word);
  const found = near.find(({ name }) => name === word.trim().toLowerCase());
  if (found !== undefined) return found;
  throw new UsageError(`"${word}" is a group of settings; expected ${near.map(({ name }) => name).join(", ")}`);
}

/** Empty for a setting that `settings` lacks. */
export function settingText({ name, type }: NamedSetting, settings: SettingsPatch): string {
  const value = settings[name] ?? null;
  return value === null ? "" : type.format(value);
}

function parseValue({ name, type, isLimit }: NamedSetting, text: string): Value | null {
  const meansNone = orNoLimit(() => 1)(text) === 0;
  if (meansNone && isLimit) return null;
  try {
    const value = type.parse(text);
    if (type.has(value)) return value;
    throw new UsageError(`"${text}" is out of range; say ${type.range}`);
  } catch (reason) {
    if (!(reason instanceof UsageError)) throw reason;
    // Who says "unlimited" wants the most, and a removal would give the least. "never" can be both.
    if (meansNone && !/^(?:none|off|no|false|-|0)$/i.test(text.trim()))
      throw new UsageError(`${name}: it cannot be "${text}"; say ${type.range}`);
    throw new UsageError(`${name}: ${reason.message}`, meansNone ? `to remove it: cfs policy unset PATH ${name}` : "");
  }
}

/** `set` has words like trash=7d, and `unset` names. Throws a UsageError. */
export function parseSettings(set: readonly string[], unset: readonly string[] = []): SettingsPatch {
  const patch = new Map<SettingName, Value | null>(unset.map((word) => [settingNamed(word).name, null]));
  for (const word of set) {
    const at = word.indexOf("=");
    if (at === -1) throw new UsageError(`"${word}" has no value; expected NAME=VALUE, such as trash=7d`);
    const setting = settingNamed(word.slice(0, at));
    if (patch.has(setting.name)) throw new UsageError(`${setting.name} is given twice; keep one`);
    patch.set(setting.name, parseValue(setting, word.slice(at + 1)));
  }
  return Object.fromEntries(patch);
}

/** The record of a policy after a change, or null if nothing is left of it. Throws INVALID. */
export function patchedSettings(policy: PolicyName, old: Settings, patch: SettingsPatch): Settings | null {
  const invalid = (problem: string): CfsError => new CfsError("INVALID", problem, { details: { next: "see: cfs policy set --help" } });
  const { title } = policyTable[policy];
  const all = settingsOf(policy);
  const values = new Map<SettingName, Value>();
  for (const { name, type, fallback, isLimit } of all) {
    const value = (patch[name] === undefined ? old[name] : patch[name]) ?? fallback;
    if (value === undefined || (value === 0 && isLimit)) continue;
    if (!type.has(value)) throw invalid(`${name} is out of range; say ${type.range}`);
    values.set(name, value);
  }
  const main = all.filter(({ fallback }) => fallback === undefined).map(({ name }) => name);
  if (!main.some((name) => values.has(name))) {
    if (all.every(({ name }) => (patch[name] ?? null) === null)) return null;
    throw invalid(`a ${title} needs a value above 0 for ${main.join(" or ")}`);
  }
  for (const { name, type, isNeeded, below } of all) {
    const value = values.get(name);
    const limit = below && values.get(below);
    if (value === undefined && isNeeded) throw invalid(`a ${title} needs ${name} too`);
    if (value !== undefined && limit !== undefined && value >= limit)
      throw invalid(`${name}=${type.format(value)} is not below ${below}=${type.format(limit)}; set both in one command`);
  }
  return Object.fromEntries(values);
}

/** In the paths of policies, \xNN is one byte. This keeps a name that has such a text itself. */
export function withLiteralBackslashes(path: string): string {
  return path.replaceAll(/\\(?=x[\da-f]{2})/g, String.raw`\x5c`);
}
