/** The calls of cfs.v1.Trust about the login provider, people, and short S3 keys. */
import type { LoginChangeReply, loginCalls, PersonRevokeRequest, TrustService } from "@cfs/api";
import { CfsError } from "@cfs/core";
import { revocationsMax } from "@cfs/namespace";
import type { CallContext, Handlers } from "@cfs/rpc";
import { personOf } from "@cfs/trust";
import type { NodeTrust } from "../node-trust.ts";
import { loginInfo } from "./login-standing.ts";
import type { LoginStore } from "./login-store.ts";

type Run = () => Promise<Partial<LoginChangeReply>>;
/** Writes the audit log. Connections end with the next recheck, so the caller gets the reply. */
type Audited = (context: CallContext, act: { readonly did: string; readonly object: string; readonly run: Run }) => ReturnType<Run>;

async function revoke(store: LoginStore, { subject, isDenied }: PersonRevokeRequest): ReturnType<Run> {
  personOf({ sub: subject });
  const before = store.people.serial;
  const refusal = await store.change({ kind: isDenied ? "denyPerson" : "revokePerson", subject }, ({ serial }) => serial > before);
  if (refusal === null) return {};
  const next = "allow those whom the provider has locked, or take the mapping of the group away";
  throw new CfsError(refusal, `${revocationsMax} people are denied, or were revoked in the last week`, { details: { next } });
}

export function loginHandlers(
  { cluster, logins }: Pick<NodeTrust, "cluster" | "logins">,
  audited: Audited,
): Pick<Handlers<TrustService>, keyof typeof loginCalls> {
  const { store, settings, keyRules } = logins;
  const change = async (context: CallContext, did: string, object: string, run: Run): Promise<LoginChangeReply> => {
    const before = new Set(store.active.map(({ id }) => id));
    const reply = await audited(context, { did, object, run });
    for (const { id } of store.active) before.delete(id);
    return { isChanged: true, warnings: [], endedCount: before.size, ...reply };
  };
  const removal =
    (...step: Parameters<LoginStore["change"]>): Run =>
    async () => ({ isChanged: (await store.change(...step)) === null });
  const changeProvider: typeof change = async (...act) => {
    const names = [...store.people.keyRules.keys()];
    const reply = await change(...act);
    const gone = names.filter((name) => !store.people.keyRules.has(name));
    return { ...reply, warnings: [...reply.warnings, ...gone.map((name) => `the key rule ${name} has gone with its provider`)] };
  };
  return {
    loginProviderSet: (request, context) => {
      const mappings = request.mappings.map(({ group, role }) => `${group}=${role}`);
      const object = [request.issuer.replace(/\/\/[^/]*@/, "//"), "client", request.clientId, ...mappings].join(" ");
      return changeProvider(context, "set login provider", object, async () => ({
        warnings: await settings.set(request),
        provider: settings.info,
      }));
    },
    loginProviderShow: ({ withRedirects }) => settings.show(withRedirects),
    loginProviderRemove: (_request, context) => {
      const run = removal({ kind: "dropProvider" }, ({ provider }) => provider === null);
      return changeProvider(context, "remove login provider", store.people.provider?.issuer ?? "none", run);
    },
    loginBegin: (_request, { peer }) => logins.beginAtTerminal(peer),
    loginFinish: (request, { peer }) => logins.finishAtTerminal(request, peer),
    logout: (_request, context) => logins.logOut(context),
    personList: async () => ({
      logins: store.active.map((login) => loginInfo(cluster.book, login)),
      deniedSubjects: [...store.people.revocations.values()].filter(({ isDenied }) => isDenied).map(({ subject }) => subject),
    }),
    personRevoke: (request, context) =>
      change(context, request.isDenied ? "deny person" : "revoke person", request.subject, () => revoke(store, request)),
    personAllow: ({ subject }, context) => {
      const run = removal({ kind: "allowPerson", subject }, ({ revocations }) => revocations.get(subject)?.isDenied !== true);
      return change(context, "allow person", subject, run);
    },
    keyRuleSet: (rule, context) => change(context, "set key rule", JSON.stringify(rule), () => keyRules.set(rule).then(() => ({}))),
    keyRuleList: async () => ({ rules: keyRules.list() }),
    keyRuleRemove: ({ name }, context) => {
      const run = removal({ kind: "dropKeyRule", name }, (people) => !people.keyRules.has(name));
      return change(context, "remove key rule", name, run);
    },
    keyAssume: (request, context) => keyRules.assume(request, context),
  };
}
