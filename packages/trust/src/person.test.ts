import fc from "fast-check";
import { expect, test } from "vitest";
import { providerUrlOf } from "./login-settings.ts";
import { groupsOf, personName, personOf } from "./person.ts";

test("no name can pose as a subject or a machine, and an address counts only if it is verified", () => {
  const names = fc.oneof(fc.string({ unit: "binary" }), fc.jsonValue(), fc.constant("ada [subject 1]"));
  fc.assert(
    fc.property(names, (name) => /^[^\s[\p{C}]+ \[subject 7\]$/u.test(personName(personOf({ sub: "7", preferred_username: name })))),
  );
  expect(personOf({ sub: "7", email: "ada@example.org" }).name).toBe("7");
});

test.each([
  [{ groups: ["a", 1, ["b"]] }, "groups", ["a"]],
  [{ "example.org/groups": "a" }, "example.org/groups", ["a"]],
  [{ realm: { roles: ["a"] } }, "realm.roles", ["a"]],
  [{ realm: null }, "realm.roles", []],
  [{}, "constructor.name", []],
])("the groups of %j at %s", (claims, claim, groups) => {
  expect(groupsOf(claims, claim)).toEqual(groups);
});

test.each(["http://127.0.0.1/", "http://id.example.org", "https://a:b@id.example.org", "data:,x", 7])(
  "a provider with TLS cannot name %s",
  (url) => {
    expect(() => providerUrlOf(url, "https://id.example.org")).toThrow("is not https");
  },
);
