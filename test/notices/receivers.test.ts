/** What real mail and web servers on loopback get, and what their refusals tell the operator. */
import { once } from "node:events";
import type { IncomingMessage } from "node:http";
import { createServer } from "node:https";
import { createServer as createTcpServer } from "node:net";
import type { AddressInfo, Server } from "node:net";
import { text as textOf } from "node:stream/consumers";
import { silentLogger } from "@cfs/core";
import type { CfsError } from "@cfs/core";
import { ManualClock } from "@cfs/core/testing";
import { lookMs, Notifier } from "@cfs/notices";
import type { NewTarget } from "@cfs/notices";
import { hookTarget, MailServer, someStanding } from "@cfs/notices/testing";
import { freePort } from "@cfs/testkit";
import { expect, onTestFinished, test } from "vitest";

const clock = new ManualClock();
const source = { name: "one", sender: "server 1", dashboard: "https://cfs.test", statusCommand: "status" };
const name = "ü\r\nBcc: x@example.org\r\n.\r\n<!channel> *b* & =?utf-8?q?=0A?=";
const shown = String.raw`ü\r\nBcc: x@example.org\r\n.\r\n<!channel> *b* & =?utf-8?q?=0A?=`;
const title = `[cfs one] critical: n1 | all files are readable | may fail now: 1 drive | ${shown.replace("=?", "= ?")}`;

const newNotifier = (): Notifier => new Notifier({ clock, logger: silentLogger, source: () => source, keep: async () => undefined });

async function report(target: NewTarget, texts: readonly string[] = [name]): Promise<void> {
  const notifier = newNotifier();
  await notifier.add(target);
  const rest = { code: "c", level: "critical", consequences: [], advice: "", command: "", manual: "", page: "servers" } as const;
  for (let look = 0; look < 8; look++) {
    clock.advance(lookMs);
    notifier.look({
      standing: someStanding,
      findings: texts.map((text) => ({ ...rest, subject: text, text })),
      endOf: () => "",
      isWell: false,
      isServing: true,
    });
    await notifier.whenIdle();
  }
}

async function refusal(target: NewTarget): Promise<string> {
  const notifier = newNotifier();
  const said = await notifier.add(target).then(
    () => "added",
    (reason: unknown) => `${(reason as CfsError).text}; ${String((reason as CfsError).details["next"])}`,
  );
  expect(notifier.list()).toEqual([]);
  expect(said).not.toContain("hidden");
  return said;
}

function mailTo({ url, user, password, ca }: MailServer, key: Partial<NewTarget["key"]> = {}): NewTarget {
  return {
    ...hookTarget("ops", "mail", { url, ca, ...(!url.includes("plain") && { user, password }), ...key }),
    to: ["Ops <ops@example.org>"],
  };
}

async function portOf(server: Server): Promise<number> {
  await once(server.listen(0, "127.0.0.1"), "listening");
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

test.each(["smtps", "smtp", "smtp+plain"] as const)("a name stays text in a mail by %s", async (scheme) => {
  await using server = await MailServer.listen(scheme);
  await report(mailTo(server));
  expect(server.mails).toMatchObject([{}, { subject: title, isSecure: scheme !== "smtp+plain", to: [{ address: "ops@example.org" }] }]);
  expect(server.mails[1]?.text?.split("\n")[4]).toBe(`critical: ${shown}`);
  expect(server.mails[1]?.greeting).toMatch(/^[a-z\d-]+(?:\.[a-z\d-]+)+$/);
});

test("each mistake with a mail server is refused with its cause", async () => {
  await using server = await MailServer.listen();
  await using plain = await MailServer.listen("smtp+plain");
  // It agrees to STARTTLS, and then goes on without TLS.
  await using pretender = createTcpServer((socket) => {
    socket.on("error", () => socket.destroy()).write("220 hello\r\n");
    socket.on("data", (bytes) => socket.write(String(bytes).startsWith("STARTTLS") ? "220 go on\r\n" : "250 this is all right\r\n"));
  });
  const port = await freePort();
  await once(pretender.listen(port, "127.0.0.1"), "listening");
  const by = (url: string): NewTarget => mailTo(server, { url });
  const cases: [NewTarget, RegExp][] = [
    [mailTo(server, { password: "hidden" }), /refuses the user or the password: 535/],
    [mailTo(server, { user: "", password: "" }), /without a login: 530.*--user/],
    [{ ...mailTo(server), to: ["nobody@example.org"] }, /recipient nobody@example.org: 550 no such user/],
    [{ ...mailTo(server), to: ["ops@example.org", "nobody@example.org"] }, /recipient nobody@example.org: 550/],
    [{ ...mailTo(server), to: ["ops.example.org"] }, /is no mail address/],
    [mailTo(server, { ca: "" }), /certificate .* self-signed.*--ca-file/],
    [mailTo(server, { ca: "hidden" }), /no certificate in PEM/],
    [by(server.url.replace("127.0.0.1", "localhost")), /certificate .* does not match/],
    [by(plain.url), /no password .* without TLS/],
    [by(plain.url.replace("+plain", "")), /refuses STARTTLS.*without TLS, use smtp\+plain:/],
    [by(plain.url.replace("+plain", "s")), /does not begin with TLS.*use smtp:.*use smtp\+plain:/],
    [by(`smtp://127.0.0.1:${port}`), /does not begin with TLS.*for a mail server without TLS, use smtp\+plain:/],
    [by(`smtps://127.0.0.1:${await freePort()}`), /refuses the connection/],
  ];
  for (const [target, cause] of cases) expect.soft(await refusal(target)).toMatch(cause);
  expect(plain.mails).toEqual([]);
});

test("a mail server gets a token of OAuth, and no refusal shows it or the secret", async () => {
  await using server = await MailServer.listen("smtp");
  let token = server.token;
  const tokens = createServer({ key: server.pem, cert: server.ca }, (request, response) => {
    const answer = (text: string): void => {
      const isRight = text.startsWith("grant_type=client_credentials&client_id=app&client_secret=hidden&scope=https%3A%2F%2Foutlook.");
      const wrong = { error: "invalid_client", error_description: `AADSTS7000215: ${text}` };
      response.writeHead(isRight ? 200 : 401).end(JSON.stringify(isRight ? { access_token: token } : wrong));
    };
    textOf(request).then(answer, () => response.destroy());
  });
  const key = { oauthUrl: `https://127.0.0.1:${await portOf(tokens)}/token`, oauthClient: "app", password: "hidden" };
  await report(mailTo(server, key));
  expect(server.mails).toMatchObject([{}, { subject: title }]);
  expect(await refusal(mailTo(server, { ...key, password: "hidden2" }))).toContain("no token (status 401, invalid_client, AADSTS7000215)");
  expect(await refusal(mailTo(server, { ...key, oauthClient: "" }))).toContain("give --oauth-url, --oauth-client and");
  expect(await refusal(mailTo(server, { ...key, oauthUrl: key.oauthUrl.replace("https", "http") }))).toContain("the URL for tokens");
  token = "hidden-and-wrong";
  expect(await refusal(mailTo(server, key))).toContain("refuses the token");
});

test.each([
  ["OK (not found)", "check the URL"],
  ["OK (rate limited)", "try again later"],
])("a heartbeat that gets %j with the status 200 has failed", async (answer, next) => {
  await using keys = await MailServer.listen();
  const port = await portOf(createServer({ key: keys.pem, cert: keys.ca }, (_, response) => response.end(answer)));
  expect(await refusal(hookTarget("a", "heartbeat", { url: `https://127.0.0.1:${port}/hidden`, ca: keys.ca }))).toContain(next);
});

test.each(["smtp", "smtps", "http"])("a silent receiver of %s has a deadline", async (scheme) => {
  const port = await portOf(
    createTcpServer((socket) => {
      socket.on("error", () => undefined).resume();
      if (scheme === "smtp") clock.advance(30_000);
      else socket.once("data", () => clock.advance(30_000));
    }),
  );
  const target = hookTarget("a", "json", { url: `${scheme}://127.0.0.1:${port}` });
  expect(await refusal(scheme === "http" ? target : { ...target, kind: "mail", to: ["a@example.org"] })).toContain("within 30 s");
});

test("each kind of webhook gets its form, and no refusal shows the URL", async () => {
  await using keys = await MailServer.listen();
  let [status, body, last] = [200, "", {} as IncomingMessage];
  const port = await portOf(
    createServer({ key: keys.pem, cert: keys.ca }, (request, response) => {
      textOf(request).then(
        (text) => {
          [last, body] = [request, text];
          return response.writeHead(status).end(`Cannot POST ${request.url}`);
        },
        () => response.destroy(),
      );
    }),
  );
  const hook = (kind: string, user = "", ca = keys.ca): NewTarget =>
    hookTarget("a", kind, { url: `https://127.0.0.1:${port}/hidden`, user, password: "p", ca });
  const [link, long] = ["https://cfs.test/dashboard/servers", Array.from({ length: 30 }, (_, at) => `${at}${"<語".repeat(500)}`)];

  await report(hook("json", "u"));
  expect([last.headers.authorization, JSON.parse(body)]).toMatchObject([
    "Basic dTpw",
    { title, changes: [{ phase: "begin", subject: name, link }] },
  ]);
  await report(hook("slack"));
  expect(body.match(/<.*?>/g)).toEqual([`<${link}|Open the dashboard>`]);
  await report(hook("slack"), long);
  const { blocks } = JSON.parse(body) as { blocks: { text: { type: string; text: string } }[] };
  expect(blocks.map(({ text }) => text.text.length <= 3_000 && text.type)).toEqual(["plain_text", "plain_text", "mrkdwn"]);
  await report(hook("ntfy"));
  const encoded = `=?UTF-8?B?${Buffer.from(title).toString("base64")}?=`;
  expect(last.headers).toMatchObject({ authorization: "Bearer p", "x-title": encoded, "x-priority": "5", "x-click": link });
  await report(hook("ntfy"), long);
  expect(Buffer.byteLength(body)).toBeLessThan(4_096);
  await report(hook("teams"));
  const card = { type: "AdaptiveCard", actions: [{ url: link }] };
  expect(JSON.parse(body)).toMatchObject({ attachments: [{ contentType: "application/vnd.microsoft.card.adaptive", content: card }] });
  expect(body).toContain(`{"type":"TextRun","text":${JSON.stringify(title)}`);
  await report(hook("teams"), long);
  expect(Buffer.byteLength(body)).toBeLessThan(28_000);
  await report(hook("heartbeat"));
  expect([last.method, last.url, body]).toEqual(["GET", "/hidden", ""]);

  expect(await refusal(hook("json", "", ""))).toContain("--ca-file");
  for (status of [302, 403, 404, 500]) expect(await refusal(hook("slack"))).toContain(`status ${status}`);
});
