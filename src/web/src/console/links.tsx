// The addresses of the pages of topics and brokers, and links to them.

import type { JSX } from "preact";
import { plain } from "../shared/text";

export const topicPage = (name: string): string => `#/topics/${encodeURIComponent(name)}`;
export const brokerPage = (id: number | string): string => `#/brokers/${id}`;

export const TopicLink = ({ name }: { name: string }): JSX.Element => <a href={topicPage(name)} title={plain(name)}>{plain(name)}</a>;

/** A partition. In a narrow column, the topic's name is shortened, and the number stays. */
export const PartitionName = ({ topic, id }: { topic: string; id: number }): JSX.Element => (
  <span class="partition-name"><TopicLink name={topic} /><span class="soft"> / {id}</span></span>
);

/** Links to the parts of one page. Each has its own address. */
export function Tabs({ base, tabs, current }: { base: string; tabs: readonly (readonly [string, string])[]; current: string }): JSX.Element {
  return (
    <nav class="tabs" aria-label="Parts of this page">
      {tabs.map(([id, title]) => <a href={id ? `${base}/${id}` : base} aria-current={id === current ? "page" : undefined}>{title}</a>)}
    </nav>
  );
}
