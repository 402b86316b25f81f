/** Bugs to plant in the feed: proof that the simulator notices them. */
import type { MountRules } from "./mount-rules.ts";

export const plantedFeedBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** An event that was read still stands for later writes. */
  batchWithoutSeal: { shard: ({ state }) => void Object.defineProperty(state.feed, "needsSeal", { value: false }) },
};
