/**
 * What all pages share: the menu, the health in one word, and the way from one page to the next.
 */
import type { MeReply } from "@cfs/server";
import type { JSX } from "preact";
import { useLocation } from "preact-iso/router";
import { useEffect, useErrorBoundary, useRef } from "preact/hooks";
import { base, useHealth, useNodes } from "./api.ts";
import { learnServers } from "./command-servers.ts";
import { useMe } from "./me.ts";
import { ownPages } from "./own-pages.ts";
import type { Page } from "./pages.ts";
import { Badge } from "./parts/badge.tsx";
import type { Tone } from "./parts/badge.tsx";
import { Icon } from "./parts/icon.tsx";
import { manualUrl } from "./parts/manual.tsx";
import { Empty } from "./parts/panel.tsx";
import { SilenceNotice } from "./silence-notice.tsx";
import { shown } from "./text.ts";
import { ThemeButton } from "./theme.tsx";

/** An old verdict must never pass for the present one. */
function useHealthWord(): readonly [Tone, string] {
  const [health, nodes] = [useHealth(), useNodes()];
  if (nodes.isError || health.isError) return ["plain", "Health unknown"];
  if (health.data === undefined) return ["plain", "Loading"];
  const { level, isServing } = health.data.verdict;
  if (!isServing) return ["critical", "No server serves"];
  const down = nodes.data?.nodes.filter(({ state }) => state === "NODE_DOWN") ?? [];
  const words = down.length === 1 ? `Server ${down[0]?.number} is down` : down.length > 1 ? `${down.length} servers are down` : null;
  if (level === "critical") return [level, words ?? "Critical"];
  return level === "ok" && words === null ? ["ok", "Healthy"] : ["warning", words ?? "Needs attention"];
}

function HealthLink({ title }: { readonly title: string }): JSX.Element {
  const [tone, word] = useHealthWord();
  useEffect(() => void (document.title = `${title} · ${word} · cfs`), [title, word]);
  return (
    <a href={base} class="health" aria-live="polite">
      <Badge tone={tone}>{word}</Badge>
    </a>
  );
}

function Who({ me: { name, role, tenant } }: { readonly me: MeReply }): JSX.Element {
  const titles = {
    viewer: "Viewer",
    operator: "Operator",
    admin: "Administrator",
    "tenant-admin": `Administrator of ${shown(tenant?.name ?? "a tenant")}`,
  };
  return (
    <p class="who">
      {name !== "" && <strong title={shown(name)}>{shown(name)}</strong>}
      <span>{titles[role]}</span>
    </p>
  );
}

/** A defect in one panel leaves the others alone. */
function Guarded({ Panel }: { readonly Panel: Page["panels"][number] }): JSX.Element {
  // Preact calls it as a method, which the browser refuses for `reportError`.
  const [defect] = useErrorBoundary((reason) => reportError(reason)) as [unknown, unknown];
  if (defect === undefined) return <Panel />;
  return (
    <div class="panel">
      <Empty title="This panel has a defect">{String(defect)}</Empty>
    </div>
  );
}

export function Frame({ onSignOut }: { readonly onSignOut: () => void }): JSX.Element {
  const { path } = useLocation();
  const me = useMe();
  const pages = me === undefined ? [] : ownPages(me);
  const page = pages.find((each) => `${base}${each.path}`.replace(/\/$/, "") === path);
  const title = page?.title ?? (me === undefined ? "Loading" : "No such page");
  const seesHealth = me?.calls.includes("health") === true;
  const { data } = useNodes();
  learnServers(data?.nodes ?? []);
  const self = data?.nodes.find(({ isSelf }) => isSelf);
  const [heading, shownPath] = [useRef<HTMLHeadingElement>(null), useRef(path)];
  useEffect(() => {
    if (!seesHealth) document.title = `${title} · cfs`;
  }, [title, seesHealth]);
  useEffect(() => {
    if (shownPath.current === path) return;
    shownPath.current = path;
    // As after the load of a page: a screen reader names it, and Tab goes on in its content.
    heading.current?.focus();
    scrollTo(0, 0);
  }, [path]);
  return (
    <div class="frame">
      <header class="side">
        <button type="button" class="skip" onClick={() => heading.current?.focus()}>
          Skip to the content
        </button>
        <div class="brand">
          <img src={`${base}icon.svg`} alt="" width="28" height="28" /> cfs
        </div>
        <nav aria-label="Pages">
          {pages.map((each) => (
            <a key={each.path} href={base + each.path} aria-current={each === page ? "page" : undefined}>
              <Icon name={each.icon} /> {each.title}
            </a>
          ))}
          {/* With a target, the router leaves the link to the browser. */}
          <a href={manualUrl("docs/README.md")} target="_top">
            <Icon name="manual" /> Manual
          </a>
        </nav>
        <div class="tools">
          {me !== undefined && <Who me={me} />}
          <ThemeButton />
          <button type="button" class="quiet" onClick={onSignOut}>
            <Icon name="leave" /> <span class="label">Sign out</span>
          </button>
          <small>{self === undefined ? "" : `From server ${self.number} · cfs ${shown(data?.version ?? "")}`}</small>
        </div>
      </header>
      <main>
        <div class="top">
          <h1 ref={heading} tabIndex={-1}>
            {title}
          </h1>
          {seesHealth && <HealthLink title={title} />}
        </div>
        <SilenceNotice />
        <div class="panels" key={path}>
          {page === undefined
            ? me !== undefined && <p class="panel">Choose a page from the menu.</p>
            : page.panels.map((Panel) => <Guarded Panel={Panel} />)}
        </div>
      </main>
    </div>
  );
}
