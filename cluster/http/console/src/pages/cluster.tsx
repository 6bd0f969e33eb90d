import type { JSX } from "preact";
import { call } from "../api/client";
import type { Masters, Member } from "../api/types";
import { Badge, Panel, PollFailure } from "../components/parts";
import { Table } from "../components/table";
import { count, time } from "../format";
import { usePoll } from "../poll";
import { link } from "../route";
import { Resources } from "./resources";
import { RingPanel } from "./ring";

export function ClusterPage(): JSX.Element {
  const members = usePoll((signal) => call<{ members: Member[] }>("members", { signal }), []);
  const masters = usePoll((signal) => call<Masters>("masters", { signal }), []);
  return (
    <>
      <h1>Cluster</h1>
      <PollFailure error={members.error ?? masters.error} />
      <Panel title="Members">
        <Table
          label="Members"
          rows={members.data?.members}
          empty=""
          columns={[
            [
              "Name",
              (it) => (
                <a href={link("logs", { node: it.name })} title="Show its log">
                  {it.name}
                </a>
              ),
            ],
            [
              "State",
              (it) => (
                <>
                  <Badge state={it.state} /> {it.admin_state !== "in-service" && it.admin_state}
                </>
              ),
            ],
            ["Since (UTC)", (it) => time(it.since_ms)],
            ["Roles", (it) => it.roles.join(", ")],
            ["Slots", (it) => count(it.slots || null), "number"],
            ["Address", (it) => it.address],
            ["Zone", (it) => it.zone ?? "–"],
            ["Version", (it) => it.version],
            [
              "Round trip",
              (it) => (it.rtt_ms === null ? "–" : `${it.rtt_ms.toFixed(1)} ms`),
              "number",
            ],
          ]}
        />
      </Panel>
      <Resources />
      <div class="columns wide-first">
        <RingPanel />
        <Panel title="Masters" note={masters.data && `Raft term ${masters.data.term}`}>
          <Table
            label="Masters"
            rows={masters.data?.masters}
            empty=""
            columns={[
              ["Name", (it) => it.name],
              ["Role", (it) => <Badge state={it.role} />],
              ["State", (it) => <Badge state={it.state} />],
              ["Entries behind", (it) => count(it.lag), "number"],
            ]}
          />
        </Panel>
      </div>
    </>
  );
}
