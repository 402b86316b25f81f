/**
 * The settings of all directories, on the coordinator. `cfs policy` and the commands of the single
 * features both change them here.
 *
 * Invariant: one change runs at a time, so none gets between the check of another and its records.
 */
import { setImmediate } from "node:timers/promises";
import type { PolicyDirectory, PolicySetRequest, PolicyShowReply, PolicySource, PolicyStep, PolicyWish } from "@cfs/api";
import { CfsError, patchedSettings, policyNames, policyTable, rootInode, Serial, settingsOf, settingText } from "@cfs/core";
import type { InodeNumber, Name, PolicyName, SettingsPatch } from "@cfs/core";
import { directoryAt, ViewTree } from "@cfs/engine";
import type { Directory } from "@cfs/engine";
import { live } from "@cfs/namespace";
import type { Caller } from "@cfs/trust";
import { TenantRealm } from "./tenant-realm.ts";
import { lineOf, parentPath, pathOfSpelling, spelledPath } from "./policy-paths.ts";
import { changesOf, errorAbout, PolicyPlan } from "./policy-plan.ts";
import type { Step } from "./policy-plan.ts";
import { mustHaveRoom, policyStores, readRecords } from "./policy-stores.ts";
import { mustHaveRight } from "./setting-rights.ts";
import type { RightsPorts } from "./setting-rights.ts";
import { batchRows } from "../lists/long-lists.ts";
import { seesPaths } from "../lists/seen-paths.ts";

/** Without retention, retention.after has no effect either. */
const groupOf = (name: string): string => name.replace(/\..*/, "");

type Loss = Pick<PolicyStep, "expiredCount">;

/** To remove the records of a directory and of the deleted ones before it is one step for users. */
function shownSteps(steps: readonly Step[], losses?: ReadonlyMap<Step, Loss>): PolicyStep[] {
  const byPlace = new Map(steps.map((step) => [`${step.policy} ${step.directory.path}`, step]));
  return [...byPlace.values()].map((step) => ({ path: spelledPath(step.directory.path), changes: changesOf(step), ...losses?.get(step) }));
}

/** By request: its steps under an earlier roster. The next plan lacks those that are done. */
const earlierSteps = new WeakMap<PolicySetRequest, readonly Step[]>();

export class Policies {
  readonly #engine: RightsPorts;
  readonly #turns: Serial;
  readonly #caller: Caller;

  constructor(engine: RightsPorts, turns: Serial = new Serial(), caller: Caller = { identity: null }) {
    this.#engine = engine;
    this.#turns = turns;
    this.#caller = caller;
  }

  /** With the rights of this caller. Each call that is open to a role below admin must use it. */
  as(caller: Caller): Policies {
    return new Policies(this.#engine, this.#turns, caller);
  }

  /** For a change that goes to the engine by itself. */
  inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    return this.#turns.run(work);
  }

  /** For the command of a feature. Scripts rely on it to accept a setting that has no effect. */
  put(policy: PolicyName, directory: Directory, given: SettingsPatch): Promise<unknown> {
    return this.inTurn(async () => {
      const records = await readRecords(this.#engine, policy);
      const before = records.get(directory.root)?.settings ?? null;
      const after = patchedSettings(policy, before ?? {}, given);
      await mustHaveRight(this.#engine, this.#caller, { policy, directory, before, after, given });
      // A schedule replaces that of a deleted directory with its path.
      for (const { root, path } of policy === "schedule" ? records.values() : []) if (path === directory.path) records.delete(root);
      if (after !== null) mustHaveRoom(policy, records.set(directory.root, { ...directory, settings: after }));
      return this.#store({ policy, directory, after, given });
    });
  }

  remove(policy: PolicyName, directory: Directory): Promise<unknown> {
    return this.inTurn(async () => {
      const before = (await readRecords(this.#engine, policy)).get(directory.root)?.settings ?? {};
      await mustHaveRight(this.#engine, this.#caller, { policy, directory, before, after: null, given: {} });
      return policyStores[policy].remove(this.#engine, directory);
    });
  }

  #store({ policy, directory, after, given }: Omit<Step, "before">): Promise<unknown> {
    const store = policyStores[policy];
    return after === null ? store.remove(this.#engine, directory) : store.write(this.#engine, directory, after, given);
  }

  async plan(wishes: readonly PolicyWish[], mayShorten = false): Promise<PolicyStep[]> {
    await this.#engine.snapshots.flushMounts();
    const steps = await PolicyPlan.stepsFor(this.#engine, wishes, { mayShorten });
    const losses = new Map<Step, Loss>();
    const earlier: Step[] = [];
    for (const step of steps) {
      await mustHaveRight(this.#engine, this.#caller, step, earlier).catch((reason: unknown) => {
        throw wishes.length > 1 ? errorAbout(spelledPath(step.directory.path), reason) : reason;
      });
      earlier.push(step);
      if (step.policy !== "schedule" || step.after === null) continue;
      const { "snapshots.every": everyMs = 1, "snapshots.keep": keepCount = 1, "snapshots.keep-daily": keepDailyCount = 0 } = step.after;
      const schedule = { ...step.directory, everyMs, keepCount, keepDailyCount };
      losses.set(step, { expiredCount: await this.#engine.schedules.expiredCountOf(schedule) });
    }
    return shownSteps(steps, losses);
  }

  async set(request: PolicySetRequest): Promise<PolicyStep[]> {
    // The path then means what programs see, and a directory that looks empty is empty.
    await this.#engine.snapshots.flushMounts();
    const done = await this.inTurn(async () => {
      const steps = await PolicyPlan.stepsFor(this.#engine, [request], request);
      for (const step of steps) await mustHaveRight(this.#engine, this.#caller, step);
      const all = [...(earlierSteps.get(request) ?? []), ...steps];
      earlierSteps.set(request, all);
      for (const step of steps) await this.#store(step);
      return all;
    });
    // Each mount has then heard of new quotas, and where new directories belong.
    if (done.length > 0) await this.#engine.snapshots.flushMounts();
    return shownSteps(done);
  }

  /** With the paths that the directories have now, and sorted by them. */
  async list(limit: number): Promise<PolicyDirectory[]> {
    // A page that polls must not make the mounts wait, and neither must a viewer.
    if (limit === 0 && seesPaths(this.#caller)) await this.#engine.snapshots.flushMounts();
    const found = [...(await this.byDirectory(limit)).values()];
    // The order of hidden paths would tell a viewer something about them.
    return seesPaths(this.#caller) ? found.sort((one, other) => (one.path < other.path ? -1 : 1)) : found;
  }

  async byDirectory(limit = 0): Promise<Map<InodeNumber, PolicyDirectory>> {
    let readCount = 0;
    const tree = new ViewTree(this.#engine.views, live, rootInode);
    const realm = await TenantRealm.of(this.#engine, this.#caller);
    const found = new Map<InodeNumber, PolicyDirectory>();
    for (const policy of policyNames) {
      const records = await readRecords(this.#engine, policy);
      const paths = new Set<string>();
      for (const [root, { path: oldPath, settings }] of [...records].reverse()) {
        if (limit > 0 && found.size >= limit && !found.has(root)) continue;
        if (++readCount % batchRows === 0) await setImmediate();
        // The directories of others must not use up the limit.
        if (realm !== null && !(await realm.holds({ root, path: oldPath }))) continue;
        const now = await tree.pathOfDirectory(root);
        // A deleted directory and its successor, which is newer, both have the record for a while.
        if (now === null && (!policyTable[policy].isPassedOn || paths.has(oldPath))) continue;
        const path = (now ?? oldPath) || "/";
        paths.add(path);
        const own = settingsOf(policy).map((one) => ({ name: one.name, value: settingText(one, settings) }));
        const all = [...(found.get(root)?.settings ?? []), ...own.filter(({ value }) => value !== "")];
        found.set(root, { path: spelledPath(path), settings: all, isDeleted: now === null });
      }
    }
    return found;
  }

  async show(text: string, isPoll = false): Promise<PolicyShowReply> {
    if (!isPoll) await this.#engine.snapshots.flushMounts();
    const directory = await this.#directoryOf(pathOfSpelling(text));
    const line = await lineOf(this.#engine, directory);
    const sources: Omit<PolicySource, "excluded">[] = [];
    const reasons = new Map<string, string>();
    for (const policy of policyNames) {
      const { inheritance, excludes } = policyTable[policy];
      const records = await readRecords(this.#engine, policy);
      for (const [name, why] of line.some(({ root }) => records.has(root)) ? Object.entries(excludes ?? {}) : [])
        reasons.set(groupOf(name), why);
      for (const setting of settingsOf(policy)) {
        const all = line.flatMap(({ root, path }) => {
          const value = settingText(setting, records.get(root)?.settings ?? {});
          return value === "" ? [] : { name: setting.name, value, from: spelledPath(path) };
        });
        sources.push(...(inheritance === "all" ? all : all.slice(0, 1)));
      }
    }
    return {
      path: spelledPath(directory.path),
      settings: sources.map((one) => ({ ...one, excluded: reasons.get(groupOf(one.name)) ?? "" })),
    };
  }

  /** A file stands for its directory. A symbolic link does not, because it leads elsewhere. */
  async #directoryOf(path: string): Promise<Directory> {
    const { views } = this.#engine;
    try {
      return await directoryAt(views, live, Buffer.from(path, "latin1"));
    } catch (reason) {
      if (CfsError.from(reason).code !== "NOT_DIRECTORY") throw reason;
      const above = await directoryAt(views, live, Buffer.from(parentPath(path), "latin1"));
      const dirent = await views.dirent(live, above.root, path.slice(path.lastIndexOf("/") + 1) as Name);
      if (dirent?.kind === "symlink") throw reason;
      return above;
    }
  }
}
