/** Trades an OIDC token for a short key. A server judges the token and writes the audit log. */
import { trustService } from "@cfs/api";
import type { KeyAssumeReply, KeyAssumeRequest } from "@cfs/api";
import type { ConnectedVfs } from "@cfs/client";
import { CfsError } from "@cfs/core";
import type { Clock, Random } from "@cfs/core";
import { secretsOf } from "../auth/short-key.ts";
import { S3Error } from "../http/s3-error.ts";
import type { S3ErrorCode } from "../http/s3-error.ts";
import type { KeyWish, TokenService } from "../sts/sts-request.ts";
import type { XmlContent } from "../xml/xml-writer.ts";
import type { KeyList } from "./key-list.ts";

export interface KeyTradeParts {
  readonly ways: Pick<ConnectedVfs["ways"], "call">;
  readonly keys: Pick<KeyList, "find">;
  readonly clock: Pick<Clock, "wallTime">;
  readonly random: Pick<Random, "bytes">;
}

/** The server may have to fetch the keys of the issuer first. */
const timeoutMs = 15_000;
/** Anybody can ask, and each trade takes a connection to a server. */
const runningMax = 64;
const runningPerClient = 16;
const refusals: readonly S3ErrorCode[] = ["ExpiredTokenException", "IDPCommunicationError", "InvalidIdentityToken", "Throttling"];

export class KeyTrade implements TokenService {
  readonly #parts: KeyTradeParts;
  readonly #running: Set<KeyAssumeRequest> = new Set();

  constructor(parts: KeyTradeParts) {
    this.#parts = parts;
  }

  async assume(wish: KeyWish, client: string): Promise<XmlContent> {
    const { keys, clock, random } = this.#parts;
    // No permanent key begins so.
    const accessKey = `CFT0${Buffer.from(random.bytes(new Uint8Array(8)))
      .toString("hex")
      .toUpperCase()}`;
    const { refusal, reason, ruleKey, holder, subject, issuer, audience } = await this.#ask({ ...wish, accessKey, client });
    if (refusal !== "") throw new S3Error(refusals.find((code) => code === refusal) ?? "AccessDenied", reason);
    const rule = await keys.find(ruleKey);
    if (rule === null) throw new S3Error("ServiceUnavailable", "The rule has just changed. Try again.");
    const untilSec = clock.wallTime().sec + wish.durationSec;
    const { secretKey, token } = secretsOf({ accessKey, ruleKey, untilSec, ...holder }, rule.secretKey);
    return {
      Credentials: { AccessKeyId: accessKey, SecretAccessKey: secretKey, SessionToken: token, Expiration: new Date(untilSec * 1000) },
      AssumedRoleUser: {
        Arn: `arn:aws:sts::000000000000:assumed-role/${wish.rule}/${wish.sessionName}`,
        AssumedRoleId: `${ruleKey}:${wish.sessionName}`,
      },
      SubjectFromWebIdentityToken: subject,
      Provider: issuer,
      Audience: audience,
    };
  }

  async #ask(request: KeyAssumeRequest): Promise<KeyAssumeReply> {
    const own = [...this.#running].filter(({ client }) => client === request.client);
    if (this.#running.size >= runningMax || own.length >= runningPerClient)
      throw new S3Error("Throttling", "Too many tokens wait for the cluster. Try again.");
    this.#running.add(request);
    try {
      return await this.#parts.ways.call(trustService.keyAssume, request, { timeoutMs, signal: new AbortController().signal });
    } catch (cause) {
      if (!(cause instanceof CfsError) || (cause.code !== "NOT_IMPLEMENTED" && cause.code !== "NOT_PERMITTED")) throw cause;
      throw new S3Error("NotImplemented", "Short keys need a cluster with certificates, and this release on all servers.", { cause });
    } finally {
      this.#running.delete(request);
    }
  }
}
