import { expect, test } from "vitest";
import { webhookUrl } from "./webhook-request.ts";

test("a URL is stored in its normal form", () => {
  expect(webhookUrl("HTTPS://Bücher.example:443/a b")).toBe("https://xn--bcher-kva.example/a%20b");
});

test.each([
  ["hooks.example.org/cfs", /http or https/],
  ["file:///etc/passwd", /http or https/],
  ["https://me:secret@hooks.example.org/", /password/],
  ["http://169.254.7.7/", /link-local/],
  ["http://0xa9fe0707/", /link-local/],
  ["http://[::ffff:169.254.7.7]/", /link-local/],
  ["http://[fe80::7]/", /link-local/],
])("%s is refused before any request", (text, message) => {
  expect(() => webhookUrl(text)).toThrow(message);
});
