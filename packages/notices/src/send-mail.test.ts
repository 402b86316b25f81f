import { expect, test } from "vitest";
import { greetingName } from "./send-mail.ts";

test.each([
  ["nas", "nas.example.org"],
  ["N1.lan", "n1.lan"],
  ["my_nas", "my.example.org"],
  ["localhost.localdomain", "cfs.example.org"],
  ["", "cfs.example.org"],
])("the host %j greets as %s", (host, name) => expect(greetingName(host, "ops@example.org")).toBe(name));
