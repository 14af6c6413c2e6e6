// The names of topics: by UUID, and by a part of the name.

import { ApiError, get } from "./api";
import type { Page } from "./list";
import type { Lists } from "./types";

/** Names that are remembered. */
const NAMES_MAX = 50_000;

const names = new Map<string, string>();

export function noteTopic(uuid: string, name: string): void {
  names.set(uuid, name);
  if (names.size > NAMES_MAX) names.delete(names.keys().next().value!);
}

/** The name of a topic, or a part of its UUID until the name is known. */
export const topicName = (uuid: string): string => names.get(uuid) ?? uuid.slice(0, 8);

/** Asks for those names that are not known yet. */
export async function learnNames(uuids: string[]): Promise<void> {
  await Promise.all([...new Set(uuids)].filter((uuid) => !names.has(uuid)).map(async (uuid) => {
    try {
      noteTopic(uuid, (await get<Lists>(`/describe_topic/urn:uuid:${uuid}?limit=1&consistency=stale`)).records.TopicRecord![0]!.fields.name);
    } catch (error) {
      if (error instanceof ApiError && error.problem.status === 404) noteTopic(uuid, "a deleted topic");
    }
  }));
}

/** Whether a search for `text` finds `name`. */
export const matches = (name: string, text: string): boolean => name.toLowerCase().includes(text.trim().toLowerCase());

/** The next names that contain `text`. The API searches only for a prefix, so the page reads all names. */
export async function findTopics(text: string, after: string, stop: AbortSignal): Promise<Page<string, string>> {
  const answer = await get<Lists>(`/get_topics?consistency=stale${after && `&after=${encodeURIComponent(after)}`}`, stop);
  const rows = answer.records.TopicRecord!.map(({ fields }) => fields.name).filter((name) => matches(name, text));
  return { rows, next: answer.next === undefined ? null : String(answer.next) };
}
