/** The admin call that discards a directory, on the coordinator. */
import type { ServingCalls } from "@cfs/cluster";
import type { InodeNumber } from "@cfs/core";
import { shownName } from "@cfs/engine";
import type { Ports } from "@cfs/engine";
import type { Policies } from "../policies/policies.ts";

/** The directories that this cluster shares with other sites. */
export interface SharedRoots {
  readonly all: readonly { readonly root: InodeNumber }[];
}

export function discardCalls({ discards }: Ports<"discards">, policies: Policies, pairs: SharedRoots): Pick<ServingCalls, "treeDiscard"> {
  discards.settled.sharedRoots = () => pairs.all.map(({ root }) => root);
  return {
    treeDiscard: async (request) => {
      // No directory in the tree gets a retention default between the check and the rename.
      const { path, place } = await policies.inTurn(() => discards.discard(request.path));
      return { path: shownName(path), place: shownName(place) };
    },
  };
}
