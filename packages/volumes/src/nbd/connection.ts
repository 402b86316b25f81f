/** The life of one connection: negotiation, TLS, transmission, and the release of its export. */
import type { X509Certificate } from "node:crypto";
import type { Socket } from "node:net";
import { createServer } from "node:tls";
import type { SecureContextOptions, TLSSocket } from "node:tls";
import { CfsError, Periodic } from "@cfs/core";
import type { Clock, Logger } from "@cfs/core";
import type { Exports, OpenExport } from "../exports.ts";
import type { Buffers } from "./buffers.ts";
import { Negotiation } from "./negotiation.ts";
import { peerLeft } from "./read-exactly.ts";
import type { RequestMeter } from "./request-meter.ts";
import { Transmission } from "./transmission.ts";

export interface NbdSecurity {
  /** Is read for each connection, so a renewed certificate counts at once. */
  credentials(): Promise<SecureContextOptions>;
  /**
   * Says why the owner of a valid certificate may not use volumes, or returns null. It is asked
   * again while the connection lasts.
   */
  refusal(certificate: X509Certificate): Promise<CfsError | null>;
}

export interface ConnectionParts {
  readonly exports: Pick<Exports, "names" | "info" | "open">;
  readonly buffers: Buffers;
  readonly meter?: RequestMeter | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly security: NbdSecurity | null;
  /** Without TLS: why the user at the other end may not use volumes, or null. */
  readonly userRefusal: CfsError | null;
}

/** NBD makes TLS 1.2 mandatory, and nbd-client offers nothing else. */
const tlsVersions = { minVersion: "TLSv1.2", ciphers: "ECDHE+AESGCM:ECDHE+CHACHA20" } as const;
const negotiationMs = 30_000;
/** A client that must leave has so long to read its last replies. */
const farewellMs = 5_000;
const judgeEveryMs = 5_000;
const quietMs = 10_000;
/** The client may still run after these. A reset mostly means that its process has ended. */
const networkFailures = ["ETIMEDOUT", "EHOSTUNREACH", "ENETUNREACH"];

export class Connection {
  readonly #parts: ConnectionParts;
  readonly #client: string;
  #socket: Socket;
  #exportName = "";
  #isCutOff = false;
  #opened: OpenExport | null = null;
  #transmission: Transmission | null = null;
  #judging: Periodic | null = null;
  #cancelDeadline = (): void => {};
  #lastWarning = { code: "", atMs: 0 };

  constructor(parts: ConnectionParts, socket: Socket) {
    this.#parts = parts;
    this.#client = socket.remoteAddress ?? "local";
    this.#socket = socket.on("error", this.#onSocketError);
  }

  /** Never rejects. */
  async run(): Promise<void> {
    const { exports, buffers, meter, security, userRefusal, logger } = this.#parts;
    const startTls = security === null ? null : () => this.#startTls(security);
    const onRefused = (reason: CfsError): void => this.#warn("a client was refused", reason);
    this.#closeAfter(negotiationMs);
    try {
      const agreement = await new Negotiation(
        { exports, open: (name) => this.#open(name), startTls, userRefusal, onRefused },
        this.#socket,
      ).run();
      this.#cancelDeadline();
      logger.info("a client has connected", { client: this.#client, export: this.#exportName });
      this.#transmission = new Transmission({ buffers, meter, onError: (reason) => this.#warn("a request failed", reason) }, agreement);
      this.#socket = this.#transmission.socket.on("error", this.#onSocketError);
      await this.#transmission.run();
      logger.info("a client has disconnected", { client: this.#client, export: this.#exportName });
    } catch (reason) {
      if (CfsError.from(reason).code !== "INTERRUPTED") onRefused(CfsError.from(reason));
    }
    await this.#opened
      ?.close(this.#isCutOff)
      .catch((reason: unknown) => this.#warn("a volume was not closed properly", CfsError.from(reason)));
    this.#cancelDeadline();
    this.#socket.destroy();
    await this.#judging?.close();
  }

  /** Requests that are under way get their replies. */
  end(reason: CfsError | null): void {
    this.#isCutOff = true;
    if (reason !== null) this.#warn("the gateway closes a connection", reason);
    if (this.#transmission === null) this.#socket.destroy();
    this.#transmission?.stop();
    this.#closeAfter(farewellMs);
  }

  #closeAfter(delayMs: number): void {
    this.#cancelDeadline();
    this.#cancelDeadline = this.#parts.clock.after(delayMs, () => this.#socket.destroy());
  }

  /** The wait for a cluster or for a long snapshot does not count against the client. */
  async #open(exportName: string): Promise<OpenExport> {
    this.#exportName = exportName.slice(0, 160);
    this.#cancelDeadline();
    try {
      this.#opened = await this.#parts.exports.open(exportName, { name: this.#client, end: (reason) => this.end(reason) });
      return this.#opened;
    } finally {
      this.#closeAfter(negotiationMs);
    }
  }

  async #startTls(security: NbdSecurity): Promise<{ socket: Socket; refusal: CfsError | null }> {
    // The negotiation refuses a bad certificate, because it can say why.
    const server = createServer({ ...(await security.credentials()), ...tlsVersions, requestCert: true, rejectUnauthorized: false });
    if (!this.#socket.readable) throw peerLeft();
    const socket = await new Promise<TLSSocket>((resolve, reject) => {
      this.#socket.once("close", () => reject(peerLeft()));
      server.once("secureConnection", resolve).once("tlsClientError", reject).emit("connection", this.#socket);
    });
    this.#socket = socket.on("error", this.#onSocketError);
    const certificate = socket.getPeerX509Certificate();
    if (certificate === undefined || !socket.authorized) {
      const why = certificate === undefined ? "none" : String(socket.authorizationError);
      return { socket, refusal: new CfsError("KEY_REJECTED", `the client has no valid certificate (${why})`) };
    }
    this.#judging = new Periodic(this.#parts, { intervalMs: judgeEveryMs, failure: "a certificate was not checked again" }, async () => {
      const refusal = await security.refusal(certificate);
      if (refusal === null) return undefined;
      this.end(refusal);
      return "done";
    });
    this.#judging.start();
    return { socket, refusal: await security.refusal(certificate) };
  }

  readonly #onSocketError = ({ message, code = "" }: NodeJS.ErrnoException): void => {
    if (networkFailures.includes(code)) this.#isCutOff = true;
    this.#parts.logger.debug("a connection broke", { client: this.#client, reason: message });
  };

  /** A full disk fails thousands of requests in a second. The log gets one of them. */
  #warn(message: string, { code, message: reason, details }: CfsError): void {
    const atMs = this.#parts.clock.monotonicMs();
    if (code === this.#lastWarning.code && atMs < this.#lastWarning.atMs + quietMs) return;
    this.#lastWarning = { code, atMs };
    const next = details["next"] === undefined ? {} : { next: String(details["next"]) };
    this.#parts.logger.warn(message, { client: this.#client, export: this.#exportName, reason, ...next });
  }
}
