/** The issuers whose identity tokens let machines in, such as Kubernetes, with their rules. */
import type { IssuerInfo, PrincipalRuleInfo } from "@cfs/api";
import { formatCount } from "@cfs/core/format";
import type { IssuersReply } from "@cfs/server";
import type { JSX } from "preact";
import { post, usePoll } from "../api.ts";
import { Badge } from "../parts/badge.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { shown } from "../text.ts";

function keysText({ storedKeys, keysUrl, hasCa }: IssuerInfo): string {
  return storedKeys > 0 ? `${formatCount(storedKeys)} stored` : `${shown(keysUrl) || "by discovery"}${hasCa ? ", own CA" : ""}`;
}

const issuerColumns: readonly Column<IssuerInfo>[] = [
  { title: "Issuer", kind: "name", cell: ({ name }) => shown(name) },
  { title: "URL", kind: "name", cell: ({ url }) => shown(url) },
  { title: "Audience", kind: "name", cell: ({ audience }) => shown(audience) },
  { title: "Keys", kind: "name", isMinor: true, cell: keysText },
];

const ruleColumns: readonly Column<PrincipalRuleInfo & { readonly issuer: string }>[] = [
  { title: "Issuer", kind: "name", cell: ({ issuer }) => shown(issuer) },
  { title: "Subject", kind: "name", cell: ({ pattern }) => shown(pattern) },
  {
    title: "Grants",
    kind: "name",
    cell: ({ isDenied, grants }) => (isDenied ? <Badge tone="warning">denied</Badge> : shown(grants.join(", "))),
  },
  { title: "Machines", kind: "number", cell: ({ machines }) => formatCount(machines), by: ({ machines }) => machines },
];

function Issuers({ hasCertificates, issuers }: IssuersReply): JSX.Element {
  if (!hasCertificates) return <p class="unknown">This server has no certificates, so it takes no identity tokens.</p>;
  if (issuers.length === 0) return <Empty title="No machine comes in by an identity token" command="cfs admin issuer set --help" />;
  const rules = issuers.flatMap(({ name, rules: own }) => own.map((rule) => ({ ...rule, issuer: name })));
  return (
    <>
      <Table label="Issuers" columns={issuerColumns} rows={issuers} rowsAtFirst={10} />
      {rules.length === 0 ? (
        <Empty title="No subject may come in" command="cfs admin issuer allow --help" />
      ) : (
        <Table label="Rules for subjects" columns={ruleColumns} rows={rules} rowsAtFirst={10} />
      )}
    </>
  );
}

export function IssuersPanel(): JSX.Element {
  const answer = usePoll(["issuers"], (signal) => post<IssuersReply>("issuers", {}, { signal }), { everyMs: 30_000 });
  return (
    <LoadedPanel title="Trusted issuers" answer={answer}>
      {(reply) => <Issuers {...reply} />}
    </LoadedPanel>
  );
}
