// Small parts that several views of the console share.

import type { ComponentChildren } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { signal } from "@preact/signals";
import { Command, Icon } from "../shared/ui";
import { ApiError, change, curl, HOME, homeAnswers, newKey, source, type Change } from "./api";

/** The request behind a view, as a command to copy. */
export const Curl = ({ path, change }: { path: string; change?: Change }) => <Command text={curl(path, change)} />;

export function Heading({ title, children, path }: { title: string; children?: ComponentChildren; path?: string }) {
  return (
    <header class="heading">
      <h1>{title}</h1>
      {children && <p>{children}</p>}
      {path && <Curl path={path} />}
    </header>
  );
}

/** `silence` is the text for a request without an answer. */
export function Failure({ error, silence = "No node answers. The page tries again." }: { error: unknown; silence?: string }) {
  if (!error) return null;
  const text = error instanceof ApiError ? error.message : silence;
  return <p class="failure" role="status"><Icon name="TriangleAlert" /> {text}</p>;
}

/** The value that `load` returns, loaded again every `interval` milliseconds and when `key` changes. */
export function usePolled<T>(key: string, interval: number, load: (signal: AbortSignal) => Promise<T>) {
  const [state, setState] = useState<{ key: string; value?: T; error?: unknown }>({ key });
  useEffect(() => {
    const stop = new AbortController();
    let timer = 0;
    const round = async () => {
      try {
        // A hidden page does not need fresh data.
        if (!document.hidden) {
          const value = await load(stop.signal);
          if (!stop.signal.aborted) setState({ key, value });
        }
      } catch (error) {
        if (!stop.signal.aborted) setState((last) => ({ ...last, key, error }));
      }
      if (!stop.signal.aborted) timer = setTimeout(round, interval);
    };
    round();
    const refresh = () => { if (!document.hidden) { clearTimeout(timer); round(); } };
    refreshed.add(refresh);
    return () => { stop.abort(); clearTimeout(timer); refreshed.delete(refresh); };
  }, [key, interval]);
  return state.key === key ? state : { key };
}

/** Called after each change that the page has made. */
const refreshed = new Set<() => void>();

// ---- Operations ----

export interface Operation {
  /** The question in the title, such as `Make node 2 the leader?` */
  title: string;
  /** The effects, one paragraph each. */
  effects: string[];
  /** The word on the button. */
  verb: string;
  danger?: boolean;
  /** Whether the page cannot make this change. The effects say why. */
  blocked?: boolean;
  change: Change;
}

const pending = signal<Operation | null>(null);

/** Asks for a confirmation, and then makes the change. */
export const propose = (operation: Operation) => { pending.value = operation; };

/** The dialog that confirms an operation. */
export function Confirmation() {
  const operation = pending.value;
  const dialog = useRef<HTMLDialogElement>(null);
  const [state, setState] = useState<{ key: string; busy: boolean; error?: unknown }>({ key: "", busy: false });
  useEffect(() => {
    if (!operation) return;
    setState({ key: newKey(), busy: false });
    dialog.current?.showModal();
  }, [operation]);
  if (!operation) return null;
  const close = () => { dialog.current?.close(); pending.value = null; };
  const confirm = async () => {
    if (state.busy) return;
    setState({ ...state, busy: true, error: undefined });
    try {
      await change(operation.change, state.key);
      close();
      refreshed.forEach((refresh) => refresh());
    } catch (error) {
      // The same key is sent again, so a second attempt is safe even if the first one took effect.
      setState({ ...state, busy: false, error });
    }
  };
  return (
    <dialog ref={dialog} aria-labelledby="operation" onClose={() => { pending.value = null; }}>
      <h2 id="operation">{operation.title}</h2>
      {operation.effects.map((effect) => <p>{effect}</p>)}
      <Curl path={operation.change.path} change={operation.change} />
      {!homeAnswers.value && (
        <p class="failure"><Icon name="TriangleAlert" /> <span>
          The node of this page, {HOME.replace("http://", "")}, does not answer. Browsers send changes only to that node.{" "}
          <a href={`${source.value}/${location.hash}`}>Continue on the page of {source.value.replace("http://", "")}</a>
        </span></p>
      )}
      <Failure error={state.error} silence="The node of this page did not answer. The change may or may not have been made. You can safely try again." />
      <footer>
        <button onClick={close}>Cancel</button>
        <button class={operation.danger ? "danger" : "primary"} disabled={state.busy || operation.blocked || !homeAnswers.value} onClick={confirm}>
          {state.busy ? "Working …" : operation.verb}
        </button>
      </footer>
    </dialog>
  );
}
