/** Bugs in the range leases of a shared file, which range-leases.test.ts must notice. */
import type { MountRules } from "../mount/mount-rules.ts";

export const plantedRangeBugs: Readonly<Record<string, Partial<MountRules>>> = {
  /** A mount writes bytes that another one has a range lease in. */
  leaseOtherBytes: {
    session: (session) => {
      const ask = session.askRange.bind(session);
      session.askRange = (request) => ask(request.kind === "range" ? { ...request, lengthBytes: 1 } : request);
    },
  },
  /** A read does not wait for the open writes of its bytes. */
  collectNothing: {
    session: (session) => {
      const ask = session.askRange.bind(session);
      session.askRange = (request) => ask(request.kind === "collect" ? { ...request, offsetBytes: 2 ** 40 } : request);
    },
  },
  /** The lease on a file is granted while it has range leases. */
  leaseBesideRanges: {
    sharing: ({ rangeLeases, leases }) => void (rangeLeases.recallStandIn = (standIn) => queueMicrotask(() => leases.drop(standIn))),
  },
};
