/** The definitions of the admin calls about the named keys of S3 objects. */
import { quickMs, reading } from "./definition.ts";
import type { CallsAbout, Scope } from "./definition.ts";

interface Named {
  readonly name: string;
  readonly tenant: string;
}

const keyText = ({ name, tenant }: Named): string => `the named key ${name}${tenant && ` of the tenant ${tenant}`}`;

/** The handlers check whose key it is. */
const change = {
  role: "admin",
  managed: {
    by: ["tenant-admin"],
    pathOf: () => null,
    demands: (scope: Scope, { tenant }: Named) => ({ tenant: tenant || (scope.tenant?.name ?? "") }),
  },
  worksWhileDark: true,
  timeoutMs: quickMs,
} as const;

export const kmsCalls: CallsAbout<"kms"> = {
  kmsAdd: {
    ...change,
    audit: "add named key",
    event: (request) => `${{ create: "created", rotate: "rotated" }[request.mode] ?? "imported"} ${keyText(request)}`,
  },
  kmsCheck: { ...change, ...reading },
  kmsList: {
    role: "operator",
    managed: {
      by: ["tenant-admin"],
      pathOf: () => null,
      shown: ({ keys }, { tenant }) => ({ keys: keys.filter((key) => key.tenantId === tenant?.id) }),
    },
    ...reading,
    timeoutMs: quickMs,
  },
  kmsSet: { ...change, audit: "set named key", event: (request) => `${request.isDisabled ? "disabled" : "enabled"} ${keyText(request)}` },
  kmsRemove: { ...change, audit: "remove named key", event: (request) => `removed ${keyText(request)}` },
};
