/** The admin call that discards a directory, on the coordinator. */
import type { ServingCalls } from "@cfs/cluster";
import { shownName } from "@cfs/engine";
import type { Engine } from "@cfs/engine";
import type { Policies } from "../policies/policies.ts";

export function discardCalls({ discards }: Engine, policies: Policies): Pick<ServingCalls, "treeDiscard"> {
  return {
    treeDiscard: async (request) => {
      // No directory in the tree gets a retention default between the check and the rename.
      const { path, place } = await policies.inTurn(() => discards.discard(request.path));
      return { path: shownName(path), place: shownName(place) };
    },
  };
}
