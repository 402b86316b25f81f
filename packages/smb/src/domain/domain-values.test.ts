import { expect, test } from "vitest";
import { checkedPassword, parseAdministrator, parseComputer, parseDomainIds, parseRealm, parseUnit } from "./domain-values.ts";

test("names get the form that the domain has", () => {
  expect([parseRealm(" corp.Example.com. "), parseComputer("files-1")]).toEqual(["CORP.EXAMPLE.COM", "FILES-1"]);
});

test.for(["", "CORP", "10.0.0.1", "-a.b", "a..b", "a.b\nc = d"])("%j is no domain", (text) => {
  expect(() => parseRealm(text)).toThrow("not the DNS name");
});

test.for(["", "localhost", "123", "a*", "a.b", "-a", "a".repeat(16)])("%j is no computer", (text) => {
  expect(() => parseComputer(text)).toThrow("cannot name a computer");
});

test.for(["", "0-99999", "999-99999", "90000-10000", "1000-4294967295", "1e6-2e6", "5000-5999"])("%j is no range", (text) => {
  expect(() => parseDomainIds("rid", text)).toThrow(/no range|fewer than/);
});

test("the default ids never change, because files have them", () => {
  expect(parseDomainIds("rid")).toEqual({ kind: "rid", first: 1_000_000, last: 999_999_999 });
});

test("what net would misread is refused, and no password is repeated", () => {
  expect(() => parseAdministrator("ada%secret")).toThrow(/^(?!.*secret)/);
  expect(() => checkedPassword("ä".repeat(64))).toThrow("127 bytes");
  expect(() => parseUnit("OU=Servers,DC=corp")).toThrow("not the path");
});
