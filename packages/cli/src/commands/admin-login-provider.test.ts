import { mkdtempDisposableSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { readFile } from "./admin-issuer.ts";
import { parseMapping, scopesIn } from "./admin-login-provider.ts";

test("a mapping can have spaces, capitals and a name of LDAP, but is no list", () => {
  expect(parseMapping("IT Staff = Tenant-Admin:Lab")).toEqual({ group: "IT Staff", role: "tenant-admin:Lab" });
  expect(parseMapping("CN=admin,OU=groups=viewer")).toEqual({ group: "CN=admin,OU=groups", role: "viewer" });
  expect(() => parseMapping("a=viewer,b=admin")).toThrow("--map for each one");
});

test("scopes can be lists", () => {
  expect(scopesIn(["openid profile", "email,groups"])).toEqual(["openid", "profile", "email", "groups"]);
});

test("an empty line is no secret", () => {
  using folder = mkdtempDisposableSync(join(tmpdir(), "cfs-secret-"));
  const path = join(folder.path, "secret");
  writeFileSync(path, "\n");
  expect(() => readFile(path, "a client secret")).toThrow("is empty");
});
