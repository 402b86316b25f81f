/**
 * Carries the link of a notice across a sign-in. Its reader is seldom signed in, and the link of
 * `cfs admin dashboard` leads to the overview, often in another tab.
 *
 * Invariant: only the id of a drive is kept, so no link can choose another address.
 */
import { base } from "./api.ts";

const key = "cfs-noticed-drive";
const keptMs = 3_600_000;

export function keepNoticedPlace(): void {
  const drive = new URLSearchParams(location.search).get("drive") ?? "";
  if (/^[\da-f]{32}$/.test(drive)) localStorage.setItem(key, `${drive} ${Date.now() + keptMs}`);
}

export function returnToNoticedPlace(): void {
  const [drive, untilMs] = localStorage.getItem(key)?.split(" ") ?? [];
  localStorage.removeItem(key);
  if (Date.now() < Number(untilMs) && location.pathname === base) history.replaceState(null, "", `${base}servers?drive=${drive}`);
}
