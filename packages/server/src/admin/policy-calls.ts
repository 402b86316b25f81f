/** The admin calls about all settings of directories, on the coordinator. */
import type { PolicyDirectory } from "@cfs/api";
import type { ServingCalls } from "@cfs/cluster";
import { callingTenant } from "@cfs/trust";
import type { Caller } from "@cfs/trust";
import { batchesOf } from "../lists/long-lists.ts";
import type { LongList, LongLists } from "../lists/long-lists.ts";
import { seesPaths } from "../lists/seen-paths.ts";
import type { Policies } from "../policies/policies.ts";

/** With the longest paths, a page stays below 1 MiB. */
const pageItems = 50;

/** A stream needs a message, so an empty list has one page. */
function* pagesOf<Item>(items: readonly Item[]): Generator<Item[], void, void> {
  for (let at = 0; at === 0 || at < items.length; at += pageItems) yield items.slice(at, at + pageItems);
}

function listFor(policies: Policies, caller: Caller): LongList<readonly [number, PolicyDirectory]> {
  const hasPaths = seesPaths(caller);
  const pathOf = ({ path }: PolicyDirectory): string => (hasPaths ? path : "");
  return {
    id: `policies ${hasPaths}`,
    tenantId: callingTenant(caller),
    rules: {
      textOf: ([, one]) => [pathOf(one), ...one.settings.map(({ name, value }) => `${name}=${value}`)].join(" "),
      keyOf: ([ino, one]) => [pathOf(one), ino],
      orders: { path: ([, one]) => pathOf(one) },
    },
    async *batches() {
      yield* batchesOf([...(await policies.as(caller).byDirectory())]);
    },
  };
}

export function policyCalls(policies: Policies, lists: LongLists): Pick<ServingCalls, `policy${"Set" | "Show" | "Plan" | "List"}`> {
  return {
    policySet: async (request, context) => {
      const steps = await policies.as(context).set(request);
      lists.drop("policies true");
      return { steps };
    },
    policyShow: ({ path, isPoll }) => policies.show(path, isPoll),
    async *policyPlan({ wishes, mayShorten }, context) {
      for (const steps of pagesOf(await policies.as(context).plan(wishes, mayShorten))) yield { steps };
    },
    async *policyList({ limit, page: query }, context) {
      if (query) {
        const { rows, page } = await lists.page(listFor(policies, context), query);
        yield { directories: rows.map(([, directory]) => directory), page };
        return;
      }
      for (const directories of pagesOf(await policies.as(context).list(limit))) yield { directories };
    },
  };
}
