/** The login provider, the roles of its groups, and the people who are signed in. */
import type { LoginInfo, LoginProviderShowReply, PersonListReply, RoleMapping } from "@cfs/api";
import { shellWord } from "@cfs/core/shown-text";
import type { JSX } from "preact";
import { call, usePoll } from "../api.ts";
import { useMay } from "../me.ts";
import { ActionForm } from "../parts/action-form.tsx";
import { Action } from "../parts/action.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { moment, shown } from "../text.ts";

function Revoke({ name, subject }: LoginInfo): JSX.Element {
  const run = async (): Promise<string> => {
    await call("personRevoke", { subject });
    return `The logins of ${shown(name)} have ended.`;
  };
  return (
    <ActionForm
      effect="All sign-ins, terminal logins and short S3 keys of this person end. The person can sign in again while the provider allows it."
      command={`cfs admin person revoke --subject ${shellWord(subject)}`}
      submit="Revoke"
      run={run}
    />
  );
}

const mappingColumns: readonly Column<RoleMapping>[] = [
  { title: "Group", kind: "name", cell: ({ group }) => shown(group) },
  { title: "Role", kind: "name", cell: ({ role }) => shown(role) },
];

const loginColumns: readonly Column<LoginInfo>[] = [
  { title: "Person", kind: "name", cell: ({ name }) => shown(name) },
  { title: "Subject", kind: "name", isMinor: true, cell: ({ subject }) => shown(subject) },
  { title: "Role", kind: "name", cell: ({ role }) => shown(role) },
  { title: "From", kind: "name", isMinor: true, cell: ({ isBrowser, host }) => `${isBrowser ? "browser" : "terminal"} at ${host}` },
  { title: "Since", kind: "name", isMinor: true, cell: ({ since }) => moment(since * 1000) },
  {
    title: "Access",
    kind: "name",
    cell: (login) => (
      <Action call="personRevoke" label="Revoke" title={`Revoke the logins of ${shown(login.name)}`}>
        <Revoke {...login} />
      </Action>
    ),
  },
];

function Provider({ provider, logins }: LoginProviderShowReply & PersonListReply): JSX.Element {
  if (provider === null)
    return <Empty title="People cannot sign in with the logins of your company" command="cfs admin login-provider set --help" />;
  return (
    <>
      <p>
        People sign in at <strong>{shown(provider.issuer)}</strong>, where this cluster is the client {shown(provider.clientId)}.
      </p>
      <Table label="Roles of groups" columns={mappingColumns} rows={provider.mappings} rowsAtFirst={10} />
      {logins.length > 0 && <Table label="People who are signed in" columns={loginColumns} rows={logins} rowsAtFirst={10} />}
    </>
  );
}

async function ask(signal: AbortSignal): Promise<LoginProviderShowReply & PersonListReply> {
  const settings = await call("loginProviderShow", {}, signal);
  return { ...settings, ...(await call("personList", {}, signal)) };
}

function Logins(): JSX.Element {
  const answer = usePoll(["logins"], ask, { everyMs: 10_000 });
  return (
    <LoadedPanel title="Login provider" answer={answer}>
      {(reply) => <Provider {...reply} />}
    </LoadedPanel>
  );
}

export function LoginsPanel(): JSX.Element | null {
  return useMay("personList") ? <Logins /> : null;
}
