/** A real SMTP server on loopback, with TLS and a login. It knows no recipient "nobody". */
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import { callbackify } from "node:util";
import PostalMime from "postal-mime";
import type { Email } from "postal-mime";
import { SMTPServer } from "smtp-server";
import { bareTitle } from "./inbox.ts";

type Scheme = "smtps" | "smtp" | "smtp+plain";

let keyAndCertificate: string | undefined;

function pem(): string {
  const words = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=mail -addext subjectAltName=IP:127.0.0.1";
  return (keyAndCertificate ??= execFileSync("openssl", words.split(" "), { encoding: "utf8", stdio: "pipe" }));
}

export class MailServer {
  readonly mails: (Email & { readonly isSecure: boolean; readonly greeting: string })[] = [];
  readonly pem: string = pem();
  readonly ca: string = pem().slice(pem().indexOf("-----BEGIN CERTIFICATE"));
  readonly user: string = "cfs@example.org";
  password = "pässword of the mail";
  /** For XOAUTH2. */
  token = "token-of-the-mail";
  url = "";
  readonly #server: SMTPServer;

  private constructor(scheme: Scheme) {
    this.#server = new SMTPServer({
      secure: scheme === "smtps",
      key: pem(),
      cert: this.ca,
      disabledCommands: scheme === "smtp+plain" ? ["STARTTLS", "AUTH"] : [],
      disableReverseLookup: true,
      closeTimeout: 1,
      authMethods: ["PLAIN", "LOGIN", "XOAUTH2"],
      onAuth: ({ username, password, accessToken }, _, done) =>
        username === this.user && (password === this.password || accessToken === this.token)
          ? done(null, { user: username })
          : done(new Error(`${String(password ?? accessToken)} is wrong`)),
      onRcptTo: ({ address }, _, done) => done(address.startsWith("nobody@") ? new Error("no such user") : null),
      onData: (stream, { secure, hostNameAppearsAs: greeting }, done) => {
        const store = async (): Promise<void> =>
          void this.mails.push({ ...(await PostalMime.parse(await buffer(stream))), isSecure: secure, greeting });
        callbackify(store)(done);
      },
    });
    // Clients that reject the certificate end their handshake.
    this.#server.on("error", () => undefined);
  }

  static async listen(scheme: Scheme = "smtps"): Promise<MailServer> {
    const mail = new MailServer(scheme);
    const listener = mail.#server.listen(0, "127.0.0.1");
    await once(listener, "listening");
    mail.url = `${scheme}://127.0.0.1:${(listener.address() as AddressInfo).port}`;
    return mail;
  }

  /** As `bareTitle` gives them. */
  get subjects(): string[] {
    return this.mails.map(({ subject = "" }) => bareTitle(subject));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }
}
