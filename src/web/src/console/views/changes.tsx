// The changes of the metadata: the cluster's history, and the records of the last ten minutes.

import type { JSX } from "preact";
import { Tabs } from "../links";
import { Heading } from "../ui";
import { History } from "./history";
import { Records } from "./records";

export function Changes({ path: [tab] }: { path: string[] }): JSX.Element {
  const isRecords = tab === "records";
  return (
    <>
      <Heading title="Changes" />
      <Tabs base="#/changes" tabs={[["", "History"], ["records", "Records"]]} current={isRecords ? tab : ""} />
      {isRecords ? <Records /> : <History />}
    </>
  );
}
