// Server-Sent Events, read with `fetch`, because `EventSource` cannot send the `Authorization` header.

import { HOME, source } from "./api";
import { credentials, noteRefusal, token } from "./session";

/** A stream without a byte for this long is broken. A node sends something at least every 15 s. */
const SILENCE_MAX_MS = 20_000;

export interface StreamEvent {
  /** `message` if the event has no name. */
  name: string;
  data: string;
  /** The latest id of the stream. */
  id: string;
}

export interface Listener {
  onOpen?: () => void;
  onEvent: (event: StreamEvent) => void;
  /** The stream has failed, ended or fallen silent. It does not connect again by itself. */
  onEnd: () => void;
}

async function read(body: ReadableStream<BufferSource>, stop: AbortSignal, onEvent: Listener["onEvent"], onBytes: () => void): Promise<void> {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  let [rest, name, id] = ["", "", ""];
  let data: string[] = [];
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    onBytes();
    // Only the new text is searched, because one line may have megabytes.
    const lines = chunk.value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop()!;
    for (const line of lines) {
      if (stop.aborted) return;
      const [, field, value = ""] = /^([^:\r]*)(?:: ?([^\r]*))?/.exec(line)!;
      if (field === "data") data.push(value);
      else if (field === "event") name = value;
      else if (field === "id") id = value;
      else if (line === "" || line === "\r") {
        if (data.length) onEvent({ name: name || "message", data: data.join("\n"), id });
        [name, data] = ["", []];
      }
    }
  }
}

/** Reads the stream `path` of the node at `origin`. Returns a function that closes it, without `onEnd`. */
export function listen(origin: string, path: string, listener: Listener): () => void {
  const stop = new AbortController();
  const sent = token.peek();
  let timer = 0;
  const close = (): void => { clearTimeout(timer); stop.abort(); };
  const end = (): void => {
    if (stop.signal.aborted) return;
    close();
    listener.onEnd();
  };
  const expect = (): void => { clearTimeout(timer); timer = setTimeout(end, SILENCE_MAX_MS); };
  expect();
  // Without `no-store`, the browser's cache makes a second page wait for the first page's stream.
  fetch(origin + path, { headers: { Accept: "text/event-stream", ...credentials(sent) }, cache: "no-store", signal: stop.signal })
    .then((answer) => {
      // Another member may not know a new token yet.
      if (answer.status === 401 && (origin === HOME || origin === source.value)) return noteRefusal(answer, sent);
      if (!answer.ok) return;
      listener.onOpen?.();
      return read(answer.body!, stop.signal, listener.onEvent, expect);
    })
    .catch(() => { /* A broken connection is an end like any other. */ })
    .then(end);
  return close;
}
