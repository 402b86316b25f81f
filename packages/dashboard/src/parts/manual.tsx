/** Links into the manual, which each server has below /dashboard/manual/. */
import type { ComponentChildren, JSX } from "preact";
import { base } from "../api.ts";
import { sentence } from "../text.ts";

/** Not the end of a longer path, which would be a file of a user. */
const mention = /(?<![\w/.-])(docs\/(?:[\w-]+\/)?[\w-]+\.md(?:#[\w-]+)?)/;

/** `page` is such as "docs/operating/servers.md#maintenance". */
export function manualUrl(page: string): string {
  return `${base}manual/${page.replace(/^docs\//, "").replace(".md", ".html")}`;
}

/** It opens a tab, so the warning or the dialog stays in sight. */
export function ManualLink({ page, children }: { readonly page: string; readonly children: ComponentChildren }): JSX.Element {
  return (
    <a class="manual" href={manualUrl(page)} target="_blank">
      {children}
    </a>
  );
}

/** A message of a server, in which each page of the manual is a link. */
export function Sentence({ text }: { readonly text: string }): JSX.Element {
  const pieces = sentence(text).split(mention);
  return <>{pieces.map((piece, at) => (at % 2 === 0 ? piece : <ManualLink page={piece}>{piece}</ManualLink>))}</>;
}
