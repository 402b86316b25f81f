/**
 * The way to the login provider and back.
 *
 * Invariant: the handle stays in the storage of this tab. So the link that comes back from the
 * provider signs in no other browser, and nobody can slip their own login into this one.
 */
import type { LoginStart, SignInReply } from "@cfs/server";
import { base, post, proofKey } from "./api.ts";

const handleKey = "cfs-login";
const placeKey = "cfs-login-place";

export function isBackFromProvider(): boolean {
  return location.pathname === `${base}signed-in`;
}

/** `asksAnew`: the person may want another account than the last one. */
export async function leaveForProvider(asksAnew: boolean): Promise<void> {
  const { url, handle } = await post<LoginStart>("login-begin", { asksAnew });
  sessionStorage.setItem(handleKey, handle);
  sessionStorage.setItem(placeKey, location.pathname + location.search);
  location.assign(url);
}

/** Ends on the page at which the login began, also if it fails. */
export async function finishLogin(): Promise<void> {
  const request = { handle: sessionStorage.getItem(handleKey) ?? "", query: location.search };
  sessionStorage.removeItem(handleKey);
  try {
    localStorage.setItem(proofKey, (await post<SignInReply>("login-finish", request)).proof);
  } finally {
    history.replaceState(null, "", sessionStorage.getItem(placeKey) ?? base);
  }
}
