/** What a browser sees while it is not signed in. */
import { counted } from "@cfs/core/format";
import type { JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { base, CallError } from "./api.ts";
import { Command } from "./parts/command.tsx";
import { leaveForProvider } from "./provider-login.ts";
import { sentence } from "./text.ts";

/** An error is that of a login at the provider. */
export type GateKind = "new" | "expired" | "ended" | "revoked" | "left" | "silent" | CallError;
type Text = readonly [title: string, why: string];

const textByKind: Readonly<Record<Exclude<GateKind, CallError>, Text>> = {
  new: ["Sign in", "This dashboard is for the people who run the cluster."],
  expired: ["The link has expired", "A link works once, within 15 minutes, and until its server restarts."],
  ended: ["Your sign-in has ended", "A sign-in lasts for 12 hours, or until this server restarts."],
  revoked: ["Your access was revoked", "The role or the certificate with which you signed in no longer counts."],
  left: ["You are signed out", "This browser has no access any more."],
  silent: ["This server does not answer", "The sign-in did not get through."],
};

const titleByCode: Readonly<Record<string, string>> = {
  NOT_PERMITTED: "You have no role here",
  ACCESS_DENIED: "The sign-in was denied",
  KEY_REVOKED: "Your access was revoked",
  KEY_EXPIRED: "The sign-in has expired",
  UNREACHABLE: "The login provider does not answer",
};

function textOf(kind: GateKind): Text {
  if (!(kind instanceof CallError)) return textByKind[kind];
  if (kind.status === 0) return textByKind.silent;
  const lines = [kind.message, kind.next].filter((line) => line !== "");
  return [titleByCode[kind.code] ?? "The sign-in has failed", lines.map((line) => `${sentence(line).replace(/\.$/, "")}.`).join(" ")];
}

interface GateProps {
  readonly kind: GateKind;
  /** Its host; empty without one. */
  readonly provider: string;
  readonly lostUploadCount: number;
}

export function Gate({ kind, provider, lostUploadCount }: GateProps): JSX.Element {
  const [failure, setFailure] = useState<CallError | null>(null);
  const [isAsking, setAsking] = useState(false);
  const [title, why] = textOf(failure ?? kind);
  useEffect(() => void (document.title = `${title} · cfs`), [title]);
  const leave = (): void => {
    if (isAsking) return;
    setAsking(true);
    leaveForProvider(kind === "left" || kind instanceof CallError)
      .finally(() => setAsking(false))
      .catch((error: unknown) => (error instanceof CallError ? setFailure(error) : reportError(error)));
  };
  return (
    <main class="gate" aria-live="polite">
      <img src={`${base}icon.svg`} alt="cfs" width="48" height="48" />
      <h1>{title}</h1>
      <p>{why}</p>
      {lostUploadCount > 0 && (
        <p>
          <strong>{counted(lostUploadCount, "upload")} did not finish.</strong> No part of a file is stored. After the sign-in, upload what
          is missing.
        </p>
      )}
      {provider !== "" && (
        <button type="button" class="button" aria-disabled={isAsking} onClick={leave}>
          Sign in with {provider}
        </button>
      )}
      <p>{provider === "" ? "Run" : "Or run"} this command on a machine of the cluster, and open the link that it prints:</p>
      <Command text="cfs admin dashboard" />
    </main>
  );
}
