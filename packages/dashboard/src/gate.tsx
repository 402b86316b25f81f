/** What a browser sees while it is not signed in. */
import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { base } from "./api.ts";
import { Command } from "./parts/command.tsx";

export type GateKind = "new" | "expired" | "ended" | "revoked" | "left" | "silent";

const textByKind: Readonly<Record<GateKind, readonly [title: string, why: string]>> = {
  new: ["Sign in", "This dashboard is for the administrators of the cluster."],
  expired: ["The link has expired", "A link works once, within 15 minutes, and until its server restarts."],
  ended: ["Your sign-in has ended", "A sign-in lasts for 12 hours, or until this server restarts."],
  revoked: ["Your access was revoked", "The certificate with which you got the link no longer counts."],
  left: ["You are signed out", "This browser has no access any more."],
  silent: ["This server does not answer", "The sign-in did not get through."],
};

export function Gate({ kind }: { readonly kind: GateKind }): JSX.Element {
  const [title, why] = textByKind[kind];
  useEffect(() => void (document.title = `${title} · cfs`), [title]);
  return (
    <main class="gate">
      <img src={`${base}icon.svg`} alt="cfs" width="48" height="48" />
      <h1>{title}</h1>
      <p>{why} As an administrator, run this command, and open the link that it prints:</p>
      <Command text="cfs admin dashboard" />
    </main>
  );
}
