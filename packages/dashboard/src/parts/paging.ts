/** Which page of a list the visitor looks at. The server cuts it, unless the browser has it all. */
import type { PageInfo } from "@cfs/api";
import { firstPage, pageOf } from "@cfs/core/paging";
import type { ListRules, PageQuery } from "@cfs/core/paging";
import { useState } from "preact/hooks";
import { call, useCall } from "../api.ts";
import type { Answer, Name, ReplyOf, RequestOf } from "../api.ts";

export interface Paging {
  readonly query: PageQuery;
  /** Missing before the first reply, and from a coordinator of release 0.3.0. */
  readonly page: PageInfo | undefined;
  /** `page` still belongs to the query before. */
  readonly isTurning: boolean;
  /** Without `after` it goes to the first page. */
  readonly change: (fields: Partial<PageQuery>) => void;
  /** Has the server read a long list now. */
  readonly readAgain?: () => Promise<unknown>;
}

type PagedName = { [N in Name]: "page" extends keyof RequestOf<N> ? N : never }[Name];

const askAgainMs = 300;

/** Another `list`, such as another directory, begins without a search. */
function usePageQuery(list: string, limit: number): Pick<Paging, "query" | "change"> {
  const fresh = { list, query: { ...firstPage, limit } };
  const [state, setState] = useState(fresh);
  if (state.list !== list) setState(fresh);
  return {
    query: (state.list === list ? state : fresh).query,
    change: (fields) => setState((old) => (old.list === list ? { list, query: { ...old.query, after: "", ...fields } } : old)),
  };
}

/** A stream has it in its only message. */
function pageIn(reply: unknown): PageInfo | undefined {
  return ([reply].flat()[0] as { readonly page?: PageInfo | null } | undefined)?.page ?? undefined;
}

export function useServedPage<N extends PagedName>(
  name: N,
  request: RequestOf<N>,
  {
    everyMs,
    limit = firstPage.limit,
    alsoSearch = "",
  }: { readonly everyMs: number; readonly limit?: number; readonly alsoSearch?: string },
): { readonly answer: Answer<ReplyOf<N>>; readonly paging: Paging } {
  const { query, change } = usePageQuery(JSON.stringify(request), limit);
  const page = { ...query, search: `${query.search} ${alsoSearch}`.trim() };
  const answer = useCall(
    name,
    { ...request, page },
    { everyMs: (reply) => (pageIn(reply)?.readCount === undefined ? everyMs : askAgainMs) },
  );
  // The poll shows the progress, or the failure.
  const readAgain = (): Promise<unknown> =>
    Promise.allSettled([call(name, { ...request, page: { ...page, readsAgain: true } })]).then(() => answer.refetch());
  return { answer, paging: { query, change, readAgain, page: pageIn(answer.data), isTurning: answer.isPlaceholderData } };
}

export function useLocalPage<Row>(
  all: Iterable<Row>,
  rules: ListRules<Row>,
  limit: number,
): { readonly rows: readonly Row[]; readonly paging: Paging } {
  // The columns can change, as with a new SQL statement.
  const { query, change } = usePageQuery(Object.keys(rules.orders).join(), limit);
  const { rows, page } = pageOf(all, rules, query);
  return { rows, paging: { query, change, page, isTurning: false } };
}
