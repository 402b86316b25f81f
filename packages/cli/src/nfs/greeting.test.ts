import type { NfsGateway } from "@cfs/nfs/gateway";
import { expect, test } from "vitest";
import { greeting } from "./greeting.ts";
import { configOfText } from "./read-config.ts";

test("the start names a principal whose realm is not in capitals", () => {
  const text = "keytab: /k\nprincipals: {ada@a.b: root, bob@A.B: root}\nshares: [{name: a, directory: b, sec: krb5}]";
  const gateway = { shares: [{ squash: "none" }], unannounced: [], graceSeconds: 0 } as unknown as NfsGateway;
  const lines = greeting(configOfText(text, "nfs.yaml", {}), gateway, true);
  expect(lines.filter((line) => line.includes("capitals"))).toEqual([expect.stringMatching(/^ada@a\.b may fit nobody/)]);
});
