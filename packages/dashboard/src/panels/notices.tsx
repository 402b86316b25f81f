/** The targets of notices, and the drive that the link of a notice names. */
import type { NoticeTarget } from "@cfs/api";
import { counted } from "@cfs/core/format";
import type { JSX } from "preact";
import { useLocation } from "preact-iso/router";
import { ReasonAction } from "../actions/drives.tsx";
import { kindNames, NoticeActions, NoticeAddAction } from "../actions/notices.tsx";
import { useCall, useHealth } from "../api.ts";
import { useActionColumn } from "../parts/action.tsx";
import { Badge } from "../parts/badge.tsx";
import { Sentence } from "../parts/manual.tsx";
import { Empty, LoadedPanel } from "../parts/panel.tsx";
import { Table } from "../parts/table.tsx";
import type { Column } from "../parts/table.tsx";
import { moment, shown } from "../text.ts";

function State({ error, waitingCount }: NoticeTarget): JSX.Element {
  const waiting = waitingCount === 0 ? "" : counted(waitingCount, "notice waits", "notices wait");
  return (
    <>
      {error === "" ? <Badge tone="ok">ok</Badge> : <Badge tone="warning">fails</Badge>}{" "}
      {[shown(error), waiting].filter(Boolean).join("; ")}
    </>
  );
}

const columns: readonly Column<NoticeTarget>[] = [
  { title: "Name", kind: "name", cell: ({ name }) => shown(name) },
  { title: "Kind", cell: ({ kind }) => kindNames[kind] },
  { title: "To", kind: "name", cell: ({ address }) => shown(address) },
  { title: "Last sent", cell: ({ sentMs }) => (sentMs === 0 ? "never" : moment(sentMs)) },
  { title: "State", kind: "name", cell: (target) => <State {...target} /> },
];

export function NoticesPanel(): JSX.Element {
  const actions = useActionColumn<NoticeTarget>(["noticeTest", "noticeRemove"], (target) => <NoticeActions {...target} />);
  return (
    <LoadedPanel title="Notices" aside={<NoticeAddAction />} answer={useCall("noticeList", {}, { everyMs: 10_000 })}>
      {({ targets }) =>
        targets.length === 0 ? (
          <Empty title="Nobody gets a message when something fails" command="cfs admin notify add --help" />
        ) : (
          <Table label="Targets of notices" columns={[...columns, ...actions]} rows={targets} />
        )
      }
    </LoadedPanel>
  );
}

function NoticedDrive({ id }: { readonly id: string }): JSX.Element {
  return (
    <LoadedPanel title="The drive of your notice" answer={useHealth()}>
      {({ verdict }) => {
        const reason = verdict.reasons.find(({ subject }) => subject === id);
        if (reason === undefined) return <p>The cluster reports no trouble of this drive now. The list below has its state.</p>;
        return (
          <div class="form">
            <p>
              <Sentence text={reason.text} />
            </p>
            <ReasonAction code={reason.code} subject={id} />
          </div>
        );
      }}
    </LoadedPanel>
  );
}

export function NoticedDrivePanel(): JSX.Element | null {
  const id = useLocation().query["drive"] ?? "";
  return id === "" ? null : <NoticedDrive id={id} />;
}
