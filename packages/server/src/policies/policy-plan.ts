/**
 * Turns wishes into steps, and checks them against each other and against the stored settings.
 *
 * Invariant: it changes nothing. In their order, each step is also valid by itself.
 */
import type { PolicyChange, PolicyWish } from "@cfs/api";
import {
  CfsError,
  parseSettings,
  patchedSettings,
  policyNames,
  policyTable,
  rootInode,
  settingNamed,
  settingsOf,
  settingText,
  UsageError,
} from "@cfs/core";
import type { InodeNumber, PolicyName, Settings, SettingsPatch } from "@cfs/core";
import { directoryAt, isDeleted, ViewTree } from "@cfs/engine";
import type { Directory } from "@cfs/engine";
import { live } from "@cfs/namespace";
import { lineOf, pathOfSpelling, spelledPath } from "./policy-paths.ts";
import { mustHaveRoom, policyStores, readRecords, storageOf } from "./policy-stores.ts";
import type { PolicyRecord, StorePorts } from "./policy-stores.ts";

export interface Step {
  readonly policy: PolicyName;
  readonly directory: Directory;
  /** Null: the directory has no record. */
  readonly before: Settings | null;
  readonly after: Settings | null;
  readonly given: SettingsPatch;
}

const exclusions = policyNames.flatMap((policy) =>
  Object.entries(policyTable[policy].excludes ?? {}).map(([name, why]) => ({ policy, excluded: settingNamed(name), why })),
);

export function changesOf({ policy, before, after }: Step): PolicyChange[] {
  return settingsOf(policy)
    .map((one) => ({ name: one.name, before: settingText(one, before ?? {}), after: settingText(one, after ?? {}) }))
    .filter((change) => change.before !== change.after);
}

/** How much more of its policy's room is used after the step. */
function growthOf({ policy, directory, before, after }: Step): number {
  const usedBy = (settings: Settings | null): number =>
    settings === null ? 0 : policyStores[policy].room.usedBy(new Map([[directory.root, { ...directory, settings }]]));
  return usedBy(after) - usedBy(before);
}

/** What makes room or ends a contradiction comes first. */
function rankOf(step: Step): number {
  if (step.after === null) return -2;
  // An outer directory comes first, because inner ones are checked with what they inherit.
  if (step.policy === "storage") return 1 - 1 / step.directory.path.length;
  // An inner directory comes before an outer one, whose new period it would seem to shorten.
  // So does a cache, which is refused once a retention holds above it.
  if (settingsOf(step.policy).some(({ applyNever }) => applyNever)) return 2 + 1 / step.directory.path.length;
  return policyTable[step.policy].excludes ? 2 : Math.sign(growthOf(step));
}

/** A file has many directories, so an error says which one is meant. */
export function errorAbout(path: string, reason: unknown): unknown {
  if (reason instanceof UsageError) return new CfsError("INVALID", `${path}: ${reason.message}`);
  return reason instanceof CfsError ? new CfsError(reason.code, `${path}: ${reason.text}`, { details: reason.details }) : reason;
}

function about<Result>(path: string, work: () => Result): Result {
  try {
    return work();
  } catch (reason) {
    throw errorAbout(path, reason);
  }
}

export class PolicyPlan {
  readonly #engine: StorePorts;
  /** As they are after the steps that have been checked. */
  readonly #records = new Map<PolicyName, Map<InodeNumber, PolicyRecord>>();
  /** With `readOne`, `#records` has only the named directories. The others use this much room. */
  readonly #unread = new Map<PolicyName, number>();
  readonly #named = new Set<InodeNumber>();

  private constructor(engine: StorePorts) {
    this.#engine = engine;
  }

  static async stepsFor(
    engine: StorePorts,
    wishes: readonly PolicyWish[],
    { mayShorten = false }: { readonly mayShorten?: boolean } = {},
  ): Promise<Step[]> {
    const plan = new PolicyPlan(engine);
    const steps: Step[] = [];
    for (const wish of wishes) steps.push(...(await plan.#stepsOf(wish)));
    for (const step of steps.sort((one, other) => rankOf(one) - rankOf(other))) {
      if (!mayShorten) await plan.#mustNotShorten(step);
      await plan.#take(step);
    }
    return steps;
  }

  async #recordsOf(policy: PolicyName): Promise<Map<InodeNumber, PolicyRecord>> {
    const records = this.#records.get(policy) ?? (await readRecords(this.#engine, policy));
    this.#records.set(policy, records);
    return records;
  }

  async #settingsAt(policy: PolicyName, directory: Directory): Promise<Settings | null> {
    const store = policyStores[policy];
    const one = await store.readOne?.(this.#engine, directory.root);
    if (one === undefined) return (await this.#recordsOf(policy)).get(directory.root)?.settings ?? null;
    const records = this.#records.get(policy) ?? new Map<InodeNumber, PolicyRecord>();
    if (one.settings !== null) records.set(directory.root, { ...directory, settings: one.settings });
    this.#records.set(policy, records);
    this.#unread.set(policy, one.used - store.room.usedBy(records));
    return one.settings;
  }

  async #stepsOf({ path: text, set, unset }: PolicyWish): Promise<Step[]> {
    const { views } = this.#engine;
    const given = about(text, () => parseSettings(set, unset));
    const path = pathOfSpelling(text);
    const policies = policyNames.filter((policy) => settingsOf(policy).some(({ name }) => name in given));
    const steps: Step[] = [];
    // The record of a deleted directory would bring back what the wish removes.
    for (const policy of policies.filter((one) => policyTable[one].isPassedOn)) {
      if (!settingsOf(policy).every(({ name, fallback }) => given[name] === null || fallback !== undefined)) continue;
      for (const record of (await this.#recordsOf(policy)).values())
        if (record.path === path && (await isDeleted(views, record.root)))
          steps.push({ policy, directory: record, before: record.settings, after: null, given });
    }
    const directory = await directoryAt(views, live, Buffer.from(path, "latin1")).catch((reason: unknown) => {
      const isMissing = ["NOT_FOUND", "NOT_DIRECTORY"].includes(CfsError.from(reason).code);
      if (!isMissing || steps.length === 0 || set.length > 0) throw reason;
    });
    if (directory === undefined) return steps;
    if (this.#named.has(directory.root)) throw new CfsError("INVALID", `${spelledPath(directory.path)} is named twice; keep one`);
    this.#named.add(directory.root);
    for (const policy of policies) {
      const before = await this.#settingsAt(policy, directory);
      steps.push({ policy, directory, before, after: about(text, () => patchedSettings(policy, before ?? {}, given)), given });
    }
    return steps.filter((step) => changesOf(step).length > 0);
  }

  /** A directory without a record of its own has the value of the nearest one above it. */
  async #mustNotShorten({ policy, directory, before, after, given }: Step): Promise<void> {
    const { title, excludes = {} } = policyTable[policy];
    const ended = before === null ? Object.keys(excludes).map(settingNamed) : [];
    for (const setting of [...settingsOf(policy), ...ended].filter(({ applyNever }) => applyNever)) {
      const records = await this.#recordsOf(setting.policy);
      const [held] = (await lineOf(this.#engine, directory)).flatMap(({ root }) => records.get(root)?.settings ?? []);
      if (held === undefined) continue;
      const growth = Number(after?.[setting.name] ?? 0) - Number(held[setting.name]);
      if (setting.applyNever === "shortens" ? growth >= 0 : growth <= 0) continue;
      const has = `${spelledPath(directory.path)} has ${setting.name}=${settingText(setting, held)}`;
      const how = setting.policy === policy ? "" : `, as a ${title} would`;
      const byDefault = given[setting.name] ? "" : settingText(setting, after ?? {});
      const next = byDefault
        ? `the default is ${byDefault}, so add "${setting.name}: ${settingText(setting, held)}" to this directory in the file`
        : "if you mean it, use cfs policy set or unset, with the role admin";
      throw new CfsError("NOT_PERMITTED", `${has}, and apply never ${setting.applyNever} or removes that${how}`, { details: { next } });
    }
  }

  async #take(step: Step): Promise<void> {
    const { policy, directory, after } = step;
    const records = await this.#recordsOf(policy);
    if (after === null) records.delete(directory.root);
    else {
      records.set(directory.root, { ...directory, settings: after });
      if (growthOf({ ...step, before: null }) > 0)
        about(spelledPath(directory.path), () => mustHaveRoom(policy, records, this.#unread.get(policy)));
      await this.#mustAgree(step);
    }
    await policyStores[policy].check?.(this.#engine, directory, after !== null);
    if (policy === "storage") await this.#mustBeStorable(step);
  }

  /**
   * A code and a class can come from different directories. What a step means for those below it
   * is left to the status, or a file could not change both in any order.
   */
  async #mustBeStorable({ directory, given }: Step): Promise<void> {
    if (!given.redundancy && !given.placement) return;
    const records = await this.#recordsOf("storage");
    const line = (await lineOf(this.#engine, directory)).map(({ root }) => storageOf(records.get(root)?.settings ?? {}));
    const why = this.#engine.storage.shortage(line.reduce((inner, outer) => Object.assign(outer, inner), {}));
    const next = "choose a narrower code or another class, or add drives; see: cfs admin drive list";
    if (why !== null) throw new CfsError("INVALID", `${spelledPath(directory.path)}: ${why}`, { details: { next } });
  }

  /** Only a new contradiction counts. `cfs admin` accepts some, and their export must apply. */
  async #mustAgree(step: Step): Promise<void> {
    const { directory, before, after } = step;
    for (const { policy, excluded, why } of exclusions) {
      const isOn = (settings: Settings | null): boolean => (settings?.[excluded.name] ?? excluded.off) !== excluded.off;
      const refuse = (inner: string, outer: string): never => {
        const problem = `${excluded.name} on ${spelledPath(inner)} contradicts the ${policyTable[policy].title} ${spelledPath(outer)}`;
        throw new CfsError("INVALID", `${problem}: ${why}`, { details: { next: "leave out or unset one of the two" } });
      };
      if (isOn(after) && !isOn(before)) {
        const outer = await this.#recordsOf(policy);
        for (const { root, path } of await lineOf(this.#engine, directory)) if (outer.has(root)) refuse(directory.path, path);
      }
      if (step.policy !== policy || before !== null || directory.root === rootInode) continue;
      const tree = new ViewTree(this.#engine.views, live, directory.root);
      for (const [root, { settings }] of await this.#recordsOf(excluded.policy)) {
        const below = isOn(settings) ? await tree.pathOfDirectory(root) : null;
        if (below !== null) refuse(directory.path + below, directory.path);
      }
    }
  }
}
