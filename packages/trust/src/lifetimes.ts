/**
 * How long things count, in seconds.
 *
 * Certificates are short-lived, so that a stolen old copy is of little use. A machine that was off
 * for any time need not enrol again: its expired certificate still asks for a new one.
 */
export const lifetimes = {
  /** One hour, unless somebody wants it otherwise. */
  token: 3_600,
  /** A week. */
  tokenMax: 604_800,
  /** A day. */
  client: 86_400,
  /** An hour, for a client that has come with a ticket of Kerberos or an identity token. */
  ticket: 3_600,
  /** 12 hours, for a person who has come by the login provider. */
  login: 43_200,
  /** 30 days. */
  node: 2_592_000,
  /** For 30 days after its end, a certificate renews even if its owner has a newer one. */
  renewal: 2_592_000,
  /** 100 years, because stock TLS clients stop at its end. */
  authority: 3_153_600_000,
  /** Clocks of two machines differ by less than this. */
  clockSkew: 3_600,
} as const;
