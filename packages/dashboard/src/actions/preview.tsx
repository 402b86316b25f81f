/**
 * Asks the servers what a change would do. Some of these calls make all mounts flush, so nothing
 * here polls, and a call waits for a pause in the typing.
 *
 * Invariant: an answer belongs to the request as it is now, never to an earlier one.
 */
import { useQuery } from "@tanstack/preact-query";
import type { JSX } from "preact";
import { useId } from "preact/hooks";
import { call, CallError } from "../api.ts";
import type { Answer, Name, ReplyOf, RequestOf } from "../api.ts";
import { Failure } from "../parts/panel.tsx";
import type { LoadedProps } from "../parts/panel.tsx";

const typingMs = 300;

/** `request` is undefined while the form is incomplete. */
export function usePreview<N extends Name>(name: N, request: RequestOf<N> | undefined): Answer<ReplyOf<N>> {
  return useQuery<ReplyOf<N>, CallError>({
    queryKey: [useId(), name, request],
    queryFn: async ({ signal }) => {
      await new Promise((resolve) => void setTimeout(resolve, typingMs));
      return call(name, request ?? {}, signal);
    },
    enabled: request !== undefined,
    staleTime: "static",
    gcTime: 0,
  });
}

/** An older coordinator lacks the call. It still checks the change itself. */
function isUnknown({ error }: Answer<unknown>): boolean {
  return error?.code === "NOT_IMPLEMENTED";
}

export function isAccepted(answer: Answer<unknown>): boolean {
  return answer.isSuccess || isUnknown(answer);
}

export function Refused({ why, next = "" }: { readonly why: string; readonly next?: string }): JSX.Element {
  return (
    <>
      <strong>This is not possible now.</strong>
      <Failure error={new CallError(400, { code: "INVALID", message: why, next })} />
    </>
  );
}

export function Preview<Reply>({ answer, children }: LoadedProps<Reply>): JSX.Element {
  if (answer.isSuccess) return <>{children(answer.data)}</>;
  if (answer.error === null)
    return <p>{answer.isFetching ? "Asking the servers what this would do…" : "Fill in the fields to see the effect."}</p>;
  if (isUnknown(answer)) return <p>The coordinator runs an older release, which cannot tell the effect in advance.</p>;
  return (
    <>
      <Refused why={answer.error.message} next={answer.error.next} />
      <button type="button" class="action" onClick={() => void answer.refetch().catch(reportError)}>
        Check again
      </button>
    </>
  );
}
