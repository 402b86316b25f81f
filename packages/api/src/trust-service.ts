/** The service cfs.v1.Trust (proto/trust.proto): tokens, certificates, revocation. */
import type { ServerStreamMethod, UnaryMethod } from "@cfs/rpc";
import { messageCodec } from "./schema.ts";

export type WireRole = "ROLE_UNKNOWN" | "ROLE_NODE" | "ROLE_CLIENT";

export interface EnrolRequest {
  readonly secret: Uint8Array;
  readonly role: WireRole;
  readonly name: string;
  readonly certificateRequest: Uint8Array;
  readonly id: string;
}

export interface RenewRequest {
  readonly certificateRequest: Uint8Array;
}

export interface CertificateReply {
  readonly clusterId: string;
  readonly id: string;
  readonly grants: readonly string[];
  readonly certificate: string;
  readonly authorities: readonly string[];
  readonly addresses: readonly string[];
  readonly gossipKey: Uint8Array;
  readonly spareGossipKey: Uint8Array;
  /** The sealed key of the authority as JSON; empty for a client. */
  readonly authorityKey: string;
}

export interface Token {
  readonly id: string;
  readonly role: WireRole;
  readonly grants: readonly string[];
  readonly created: number;
  readonly until: number;
  readonly usedBy: string;
}

export interface TokenCreateRequest {
  readonly role: WireRole;
  readonly grants: readonly string[];
  readonly ttlSeconds: number;
}

export interface TokenCreateReply {
  readonly token: string;
  readonly record: Token | null;
}

export interface EnrolmentRecord {
  readonly id: string;
  readonly role: WireRole;
  readonly grants: readonly string[];
  readonly name: string;
  readonly since: number;
  readonly until: number;
  readonly revoked: number;
}

export interface AuthorityListReply {
  readonly authorities: readonly {
    readonly fingerprint: string;
    readonly since: number;
    readonly until: number;
    readonly isNew: boolean;
  }[];
  readonly behind: readonly EnrolmentRecord[];
}

export interface AuthorityRotateRequest {
  readonly step: "STEP_UNKNOWN" | "STEP_ADD" | "STEP_SWITCH" | "STEP_RETIRE" | "STEP_ROLLBACK";
  readonly force: boolean;
  readonly certificate: string;
  readonly key: string;
}

export interface AuditReply {
  readonly text: string;
  readonly node: string;
  readonly isCopy: boolean;
}

type Empty = Readonly<Record<never, never>>;

interface Named {
  readonly id: string;
}

export interface TrustService {
  readonly enrol: UnaryMethod<EnrolRequest, CertificateReply>;
  readonly renew: UnaryMethod<RenewRequest, CertificateReply>;
  readonly keyring: UnaryMethod<Empty, { readonly label: string }>;
  readonly authorityList: UnaryMethod<Empty, AuthorityListReply>;
  readonly authorityRotate: UnaryMethod<AuthorityRotateRequest, AuthorityListReply>;
  readonly tokenCreate: UnaryMethod<TokenCreateRequest, TokenCreateReply>;
  readonly tokenList: UnaryMethod<Empty, { readonly tokens: readonly Token[] }>;
  readonly tokenRevoke: UnaryMethod<Named, { readonly record: Token | null }>;
  readonly enrolmentList: UnaryMethod<Empty, { readonly enrolments: readonly EnrolmentRecord[] }>;
  readonly enrolmentRevoke: UnaryMethod<Named, { readonly enrolment: EnrolmentRecord | null }>;
  readonly audit: ServerStreamMethod<Empty, AuditReply>;
}

function method<Kind extends "unary" | "serverStream", Request extends object, Reply extends object>(
  kind: Kind,
  name: string,
  reply = `${name}Reply`,
): { kind: Kind; path: string; request: ReturnType<typeof messageCodec<Request>>; reply: ReturnType<typeof messageCodec<Reply>> } {
  return {
    kind,
    path: `/cfs.v1.Trust/${name}`,
    request: messageCodec<Request>(`cfs.v1.${name}Request`),
    reply: messageCodec<Reply>(`cfs.v1.${reply}`),
  };
}

export const trustService: TrustService = {
  enrol: method("unary", "Enrol", "CertificateReply"),
  renew: method("unary", "Renew", "CertificateReply"),
  keyring: method("unary", "Keyring"),
  authorityList: method("unary", "AuthorityList"),
  authorityRotate: method("unary", "AuthorityRotate", "AuthorityListReply"),
  tokenCreate: method("unary", "TokenCreate"),
  tokenList: method("unary", "TokenList"),
  tokenRevoke: method("unary", "TokenRevoke"),
  enrolmentList: method("unary", "EnrolmentList"),
  enrolmentRevoke: method("unary", "EnrolmentRevoke"),
  audit: method("serverStream", "Audit"),
};
