/** The admin calls about all settings of directories, on the coordinator. */
import type { ServingCalls } from "@cfs/cluster";
import type { Policies } from "../policies/policies.ts";

/** With the longest paths, a page stays below 1 MiB. */
const pageItems = 50;

/** A stream needs a message, so an empty list has one page. */
function* pagesOf<Item>(items: readonly Item[]): Generator<Item[], void, void> {
  for (let at = 0; at === 0 || at < items.length; at += pageItems) yield items.slice(at, at + pageItems);
}

export function policyCalls(policies: Policies): Pick<ServingCalls, `policy${"Set" | "Show" | "Plan" | "List"}`> {
  return {
    policySet: async (request, context) => ({ steps: await policies.as(context).set(request) }),
    policyShow: ({ path, isPoll }) => policies.show(path, isPoll),
    async *policyPlan({ wishes, mayShorten }, context) {
      for (const steps of pagesOf(await policies.as(context).plan(wishes, mayShorten))) yield { steps };
    },
    async *policyList({ limit }, context) {
      for (const directories of pagesOf(await policies.as(context).list(limit))) yield { directories };
    },
  };
}
