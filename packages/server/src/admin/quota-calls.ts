/** The admin calls about quotas, on the coordinator. */
import type { Quota as QuotaRecord, QuotaListReply, QuotaListRequest, QuotaSetRequest, QuotaTarget } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, shownText } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Engine } from "@cfs/engine";
import { accountKinds, accountName, measures } from "@cfs/namespace";
import type { Account, Limit, Quota, QuotaReport } from "@cfs/namespace";

type Target = QuotaTarget | null | undefined;

/** With the longest paths, a page stays below 1 MiB. */
const pageQuotas = 100;
const graceSecDefault = 7 * 86_400;
const graceSecMax = 3_650 * 86_400;
const noLimit: Limit = { hard: 0, soft: 0, overSinceSec: 0 };

const recordOf = (report: QuotaReport): QuotaRecord => ({ ...report, path: shownName(report.path) });

async function accountOf({ snapshots }: Engine, target: Target): Promise<Account & { readonly path: string }> {
  const kind = accountKinds.find((one) => one === target?.kind);
  if (!target || kind === undefined) throw new CfsError("INVALID", "a quota is for a directory, a user or a group");
  snapshots.mustBeSupported();
  if (kind !== "directory") return { kind, id: target.id, path: "" };
  const { root, path } = await snapshots.directoryNow(target.path);
  return { kind, id: root, path };
}

/** By its directory, or by the path that it had: that may have been moved, or be in the trash. */
async function existing(engine: Engine, target: Target): Promise<QuotaReport> {
  const path = Buffer.from(target?.path.replace(/(?<=.)\/+$/, "") ?? "").toString("latin1");
  const byPath = async (): Promise<Account | undefined> =>
    target?.kind === "directory"
      ? (await engine.quotas.list()).find((quota) => quota.kind === "directory" && quota.path === path)
      : undefined;
  const account = await accountOf(engine, target).catch(async (reason: unknown) => (await byPath()) ?? Promise.reject(reason));
  const [found] = await engine.quotas.report([account]);
  const moved = found === undefined ? await byPath() : undefined;
  const [report] = moved === undefined ? [found] : await engine.quotas.report([moved]);
  if (report !== undefined) return report;
  const name = account.kind === "directory" ? shownText(target?.path ?? "") : accountName(account);
  throw new CfsError("NOT_FOUND", `${name} has no quota`, { details: { next: "see: cfs admin quota list" } });
}

function limitOf(what: string, old: Limit, hard = old.hard, soft = old.soft): Limit {
  if (![hard, soft].every((value) => Number.isSafeInteger(value))) throw new CfsError("INVALID", `a limit of ${what} is below 2^53`);
  if (hard > 0 && soft >= hard) {
    throw new CfsError("INVALID", `the soft limit of ${soft} ${what} is not below the hard limit of ${hard}`, {
      details: { next: "set both in one command; 0 removes a limit" },
    });
  }
  return { hard, soft, overSinceSec: soft === old.soft ? old.overSinceSec : 0 };
}

function quotaOf({ kind, id }: Account, old: Quota | null, request: QuotaSetRequest): Quota {
  const bytes = limitOf("bytes", old?.bytes ?? noLimit, request.bytes?.value, request.softBytes?.value);
  const inodes = limitOf("inodes", old?.inodes ?? noLimit, request.inodes?.value, request.softInodes?.value);
  const graceSec = request.graceSec?.value ?? old?.graceSec ?? graceSecDefault;
  if (graceSec > graceSecMax) throw new CfsError("INVALID", "a grace period lasts 3,650 days at most");
  if ([bytes, inodes].every(({ hard, soft }) => hard + soft === 0)) {
    const next = old === null ? "give --bytes, --inodes, --soft or --soft-inodes" : "to end the quota: cfs admin quota remove";
    throw new CfsError("INVALID", "a quota needs a limit above 0", { details: { next } });
  }
  return { kind, id, bytes, inodes, graceSec };
}

function usedShare(report: QuotaReport): number {
  return Math.max(...measures.map((measure) => report.used[measure] / (report[measure].soft || report[measure].hard || Infinity)));
}

async function listed(engine: Engine, { target, after, onlyFullest }: QuotaListRequest): Promise<QuotaListReply> {
  if (target) return { quotas: [recordOf(await existing(engine, target))], next: "" };
  const all = await engine.quotas.list();
  const rest = onlyFullest
    ? all.sort((one, other) => usedShare(other) - usedShare(one))
    : all
        .map((quota) => ({ ...quota, name: accountName(quota) }))
        .filter(({ name }) => name > after)
        .sort((one, other) => (one.name < other.name ? -1 : 1));
  const page = rest.slice(0, pageQuotas);
  const last = onlyFullest || rest.length <= pageQuotas ? undefined : page.at(-1);
  return { quotas: (await engine.quotas.report(page)).map(recordOf), next: last === undefined ? "" : accountName(last) };
}

export function quotaCalls(engine: Engine): Pick<ServingCalls, "quotaSet" | "quotaList" | "quotaRemove"> {
  return {
    quotaSet: async (request) => {
      const account = await accountOf(engine, request.target);
      await engine.quotas.set(account, account.path, (old) => quotaOf(account, old, request));
      // Each mount has then heard of it, and has sent what it had confirmed before.
      await engine.snapshots.flushMounts();
      return { quota: (await engine.quotas.report([account])).map(recordOf)[0] ?? null };
    },
    quotaList: (request) => listed(engine, request),
    quotaRemove: async ({ target }) => {
      const quota = await existing(engine, target);
      await engine.quotas.remove(quota);
      await engine.snapshots.flushMounts();
      return { quota: recordOf(quota) };
    },
  };
}
