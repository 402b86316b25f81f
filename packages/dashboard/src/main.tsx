/** Signs in with a link or by the provider, and then shows the pages or says why it cannot. */
import type { AddressReply, SignInReply } from "@cfs/server";
import { QueryCache, QueryClient, QueryClientProvider } from "@tanstack/preact-query";
import { render } from "preact";
import type { ComponentChildren } from "preact";
import { LocationProvider } from "preact-iso/router";
import { base, CallError, post, proofKey } from "./api.ts";
import { learnOwnServer } from "./command-servers.ts";
import { Frame } from "./frame.tsx";
import { Gate } from "./gate.tsx";
import type { GateKind } from "./gate.tsx";
import { keepNoticedPlace, returnToNoticedPlace } from "./noticed-place.ts";
import { ActionHost } from "./parts/action.tsx";
import { finishLogin, isBackFromProvider } from "./provider-login.ts";
import { applyTheme } from "./theme.tsx";
import { forgetTransfers, unconfirmedUploadCount } from "./transfers.ts";

const show = (page: ComponentChildren): void => render(page, document.getElementById("app") ?? document.body);

/** The host of the login provider; empty without one. */
let provider = "";
/** Each call that fails locks the page, and the first one forgets the transfers. */
let lostUploadCount = 0;

function lock(kind: GateKind): void {
  if (kind !== "left") keepNoticedPlace();
  lostUploadCount += unconfirmedUploadCount();
  show(<Gate kind={kind} provider={provider} lostUploadCount={lostUploadCount} />);
  client.clear();
  forgetTransfers();
}

const isLockedOut = (error: unknown): error is CallError => error instanceof CallError && error.status === 401;

const client = new QueryClient({
  // The next poll is the next attempt. A laptop without a network still reaches its own loopback.
  defaultOptions: { queries: { retry: false, networkMode: "always", staleTime: 1_000 }, mutations: { networkMode: "always" } },
  queryCache: new QueryCache({
    onError(error) {
      if (isLockedOut(error)) lock(error.code === "KEY_REVOKED" ? "revoked" : "ended");
    },
  }),
});

async function signOut(): Promise<void> {
  // Without the proof this browser has no access, also if the server does not hear of it.
  const telling = post("sign-out", {}).catch(() => undefined);
  localStorage.removeItem(proofKey);
  await telling;
  lock("left");
}

async function enterByProvider(): Promise<GateKind | null> {
  try {
    await finishLogin();
    return null;
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    // The button "back" leads here once more.
    return error.code === "KEY_EXPIRED"
      ? post("me", {}).then(
          () => null,
          () => error,
        )
      : error;
  }
}

/** Null if the pages may be shown. */
async function enter(secret: string): Promise<GateKind | null> {
  if (isBackFromProvider()) return enterByProvider();
  if (secret === "") return localStorage.getItem(proofKey) === null ? "new" : null;
  try {
    localStorage.setItem(proofKey, (await post<SignInReply>("sign-in", { secret })).proof);
    return null;
  } catch (error) {
    if (!isLockedOut(error)) return "silent";
    // A browser that opens its link a second time is still signed in.
    return post("me", {}).then(
      () => null,
      () => (error.code === "KEY_REVOKED" ? "revoked" : "expired"),
    );
  }
}

async function start(): Promise<void> {
  const secret = location.hash.slice(1);
  history.replaceState(null, "", location.pathname + location.search);
  // The sign-in says so if the server does not answer.
  const asking = post<AddressReply>("address", {}).then(
    (reply) => {
      provider = reply.provider ?? "";
      learnOwnServer(reply.address);
    },
    () => undefined,
  );
  const [kind] = await Promise.all([enter(secret), asking]);
  if (kind !== null) return lock(kind);
  if (secret !== "") returnToNoticedPlace();
  show(
    <QueryClientProvider client={client}>
      <LocationProvider scope={base}>
        <ActionHost>
          <Frame onSignOut={() => void signOut().catch(reportError)} />
        </ActionHost>
      </LocationProvider>
    </QueryClientProvider>,
  );
}

applyTheme();
// A link that is pasted into an open tab changes only the fragment. The server may be newer by now.
addEventListener("hashchange", () => location.reload());
start().catch(reportError);
