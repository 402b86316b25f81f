import { expect, test } from "vitest";
import { identityUri, isGrant, parseIdentityUri } from "./identity.ts";
import { isBelow } from "./managed-path.ts";

test("only a plain path strictly below the directory is managed", () => {
  const inside = ["/k8s/a", "/k8s/a/", "/k8s/a/b", "/k8s/..a", "/k8s/ä b"];
  const outside = ["/k8s", "/k8s/", "/k8s//", "/k8s/.", "/k8s/..", "/k8s/a/../..", "/k8s-other/a", "k8s/a", "", String.raw`/k8s/\x2e`];
  expect([...inside, ...outside].filter((path) => isBelow(path, "/k8s"))).toEqual(inside);
});

test("the grant has one spelling, which a certificate keeps", () => {
  const paths = ["", "/", "k8s", "/k8s/", "/a/../b", "/a+admin", "/a, URI:b", `/${"a".repeat(200)}`];
  expect(paths.filter((path) => isGrant(`manage:${path}`))).toEqual([]);
  const identity = { clusterId: "a".repeat(32), role: "client", id: "b".repeat(32), grants: ["manage:/K8s/a_b.c-d", "root"] } as const;
  expect(parseIdentityUri(identityUri(identity))).toEqual(identity);
});
