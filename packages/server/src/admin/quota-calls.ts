/** The admin calls about quotas, on the coordinator. */
import type { Quota as QuotaRecord, QuotaListReply, QuotaListRequest, QuotaSetRequest, QuotaTarget } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { CfsError, patchedSettings, shownText } from "@cfs/core";
import type { InodeNumber } from "@cfs/core";
import type { ListRules } from "@cfs/core/paging";
import { shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import { accountKinds, accountName, measures } from "@cfs/namespace";
import type { Account, Quota, QuotaReport } from "@cfs/namespace";
import { callingTenant } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import { batchesOf } from "../lists/long-lists.ts";
import type { LongLists } from "../lists/long-lists.ts";
import { seesPaths } from "../lists/seen-paths.ts";
import type { Policies } from "../policies/policies.ts";
import { recordsAt } from "../policies/policy-paths.ts";
import { quotaOf, quotaSettings } from "../policies/policy-stores.ts";
import { mustKeepTrash } from "../policies/setting-rights.ts";
import { TenantRealm } from "../policies/tenant-realm.ts";
import type { RealmPorts } from "../policies/tenant-realm.ts";

export type QuotaPorts = RealmPorts & Ports<"trash">;

type Target = QuotaTarget | null | undefined;

/** With the longest paths, a page stays below 1 MiB. */
const pageQuotas = 100;

const recordOf = (report: QuotaReport): QuotaRecord => ({ ...report, path: shownName(report.path) });

async function accountOf({ snapshots }: Ports<"snapshots">, target: Target): Promise<Account & { readonly path: string }> {
  const kind = accountKinds.find((one) => one === target?.kind);
  if (!target || kind === undefined) throw new CfsError("INVALID", "a quota is for a directory, a user or a group");
  if (kind !== "directory") return { kind, id: target.id, path: "" };
  const { root, path } = await snapshots.directoryNow(target.path);
  return { kind, id: root, path };
}

async function quotaAt(engine: Ports<"views" | "snapshots" | "quotas">, path: string): Promise<Account[]> {
  const all = (await engine.quotas.list()).filter(({ kind }) => kind === "directory");
  const directories = all.map((quota) => ({ ...quota, root: quota.id as InodeNumber }));
  return (await recordsAt(engine, directories, path)).slice(-1);
}

async function existing(engine: Ports<"views" | "snapshots" | "quotas">, target: Target): Promise<QuotaReport> {
  const owner = target?.kind === "directory" ? null : await accountOf(engine, target);
  const path = target?.path ?? "";
  const [report] = await engine.quotas.report(owner ? [owner] : await quotaAt(engine, path));
  if (report !== undefined) return report;
  const name = owner ? accountName(owner) : shownText(path);
  throw new CfsError("NOT_FOUND", `${name} has no quota`, { details: { next: "see: cfs admin quota list" } });
}

/** Users and groups have the same settings as directories. */
function changed(account: Account, old: Quota | null, request: QuotaSetRequest): Quota {
  const settings = patchedSettings("quota", old ? quotaSettings(old) : {}, {
    "quota.bytes": request.bytes?.value,
    "quota.inodes": request.inodes?.value,
    "quota.soft-bytes": request.softBytes?.value,
    "quota.soft-inodes": request.softInodes?.value,
    "quota.grace": request.graceSec?.value,
  });
  return quotaOf(account, old, settings);
}

function usedShare(report: QuotaReport): number {
  return Math.max(...measures.map((measure) => report.used[measure] / (report[measure].soft || report[measure].hard || Infinity)));
}

function rulesFor(caller: Caller): ListRules<QuotaReport> {
  const hasPaths = seesPaths(caller);
  const nameOf = ({ kind, id, path }: QuotaReport): string => (kind === "directory" && hasPaths ? shownName(path) : `${kind} ${id}`);
  return {
    textOf: (quota) => `${nameOf(quota)} ${quota.state}`,
    keyOf: (quota) => [-usedShare(quota), quota.kind, quota.id],
    orders: { name: nameOf, bytes: ({ used }) => used.bytes, inodes: ({ used }) => used.inodes },
  };
}

async function listed(
  engine: QuotaPorts,
  lists: LongLists,
  { target, after, onlyFullest, page: query }: QuotaListRequest,
  caller: Caller,
): Promise<QuotaListReply> {
  if (target) return { quotas: [recordOf(await existing(engine, target))], next: "" };
  const own = (await TenantRealm.of(engine, caller))?.tenant.root;
  const { trees } = engine.shards.first.state;
  // The quotas of others must not fill the page of a tenant.
  const all = (await engine.quotas.list()).filter(
    ({ kind, id }) => own === undefined || (kind === "directory" && trees.isWithin(id as InodeNumber, own)),
  );
  if (query) {
    const list = {
      id: `quotas ${seesPaths(caller)}`,
      tenantId: callingTenant(caller),
      rules: rulesFor(caller),
      batches: () => batchesOf(all),
    };
    const found = await lists.page(list, query);
    return { quotas: (await engine.quotas.report(found.rows)).map(recordOf), next: "", page: found.page };
  }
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

export function quotaCalls(
  engine: QuotaPorts,
  policies: Policies,
  lists: LongLists,
): Pick<ServingCalls, "quotaSet" | "quotaList" | "quotaRemove"> {
  return {
    quotaSet: async (request, context) => {
      const account = await accountOf(engine, request.target);
      const { bytes, inodes } = request;
      await policies.inTurn(async () => {
        await mustKeepTrash(engine, context, account, { ...(bytes && { bytes: bytes.value }), ...(inodes && { inodes: inodes.value }) });
        await engine.quotas.set(account, account.path, (old) => changed(account, old, request));
      });
      // Each mount has then heard of it, and has sent what it had confirmed before.
      await engine.snapshots.flushMounts();
      return { quota: (await engine.quotas.report([account])).map(recordOf)[0] ?? null };
    },
    quotaList: (request, context) => listed(engine, lists, request, context),
    quotaRemove: async ({ target }) => {
      // A mount may still hold a rename of the directory.
      await engine.snapshots.flushMounts();
      const quota = await existing(engine, target);
      await policies.inTurn(() => engine.quotas.remove(quota));
      await engine.snapshots.flushMounts();
      return { quota: recordOf(quota) };
    },
  };
}
