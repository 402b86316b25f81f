/** Bugs in the stakes of a shared file, which stakes.test.ts must notice. */
import type { MountRules } from "../mount/mount-rules.ts";

export const plantedStakeBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** A mount writes bytes that another one has a stake in. */
  stakeOtherBytes: {
    session: (session) => {
      const ask = session.askStake.bind(session);
      session.askStake = (request) => ask(request.kind === "stake" ? { ...request, lengthBytes: 1 } : request);
    },
  },
  /** A read does not wait for the open writes of its bytes. */
  collectNothing: {
    session: (session) => {
      const ask = session.askStake.bind(session);
      session.askStake = (request) => ask(request.kind === "collect" ? { ...request, offsetBytes: 2 ** 40 } : request);
    },
  },
  /** The lease on a file is granted while it has stakes. */
  leaseBesideStakes: {
    sharing: ({ stakes, leases }) => void (stakes.recallStandIn = (standIn) => queueMicrotask(() => leases.drop(standIn))),
  },
};
