// Small parts that several views of the console share.

import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { plain } from "../shared/text";
import { Command, Icon } from "../shared/ui";
import { ApiError, curl, type Change } from "./api";

/** A longer title is set smaller. The name of a topic may have 249 characters. */
const TITLE_LONG = 60;

/** The request behind a view, as a command to copy. */
export const Curl = ({ path, change, origin }: { path: string; change?: Change; origin?: string }) => <Command text={curl(path, change, origin)} />;

export function Heading({ title, children, path }: { title: string; children?: ComponentChildren; path?: string }) {
  return (
    <header class="heading">
      <h1 class={title.length > TITLE_LONG ? "long" : ""}>{title}</h1>
      {children && <p>{children}</p>}
      {path && <Curl path={path} />}
    </header>
  );
}

/** `silence` is the text for a request without an answer. */
export function Failure({ error, silence = "No node answers. The page tries again." }: { error: unknown; silence?: string }) {
  if (!error) return null;
  const text = error instanceof ApiError ? plain(error.message) : silence;
  return <p class="failure" role="status"><Icon name="TriangleAlert" /> {text}</p>;
}

/** Renders a component again every `interval` milliseconds. */
export function useClock(interval: number) {
  const [, tick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => tick((n) => n + 1), interval);
    return () => clearInterval(timer);
  }, [interval]);
}

/** The value that `load` returns, loaded again every `interval` milliseconds and when `key` changes. */
export function usePolled<T>(key: string, interval: number, load: (signal: AbortSignal) => Promise<T>) {
  const [state, setState] = useState<{ key: string; value?: T; error?: unknown }>({ key });
  useEffect(() => {
    const stop = new AbortController();
    let [timer, latest] = [0, 0];
    const round = async () => {
      clearTimeout(timer);
      const number = ++latest;
      // A round from before a change must not overwrite one from after it.
      const isLatest = () => number === latest && !stop.signal.aborted;
      try {
        // A hidden page does not need fresh data.
        if (!document.hidden) {
          const value = await load(stop.signal);
          if (isLatest()) setState({ key, value });
        }
      } catch (error) {
        if (isLatest()) setState((last) => ({ key, value: last.key === key ? last.value : undefined, error }));
      }
      if (isLatest()) timer = setTimeout(round, interval);
    };
    round();
    refreshed.add(round);
    return () => { stop.abort(); clearTimeout(timer); refreshed.delete(round); };
  }, [key, interval]);
  return state.key === key ? state : { key };
}

/** Called after each change that the page has made, and when a hidden page is shown again. */
export const refreshed = new Set<() => void>();

/** Loads the data of all views again. */
export const refresh = (): void => refreshed.forEach((reload) => reload());
