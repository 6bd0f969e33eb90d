// The figures of each subtask, stage by stage, which show skew.

import type { JSX } from "preact";
import type { Stage } from "../../api/types";
import { Meter, Panel } from "../../components/parts";
import { Table } from "../../components/table";
import { bytes, compact, count, percent, plural } from "../../format";
import { type History, earlierSample } from "./history";
import { type SubtaskLoad, skewOf, subtaskLoads } from "./subtask-load";

/** The multiple of the mean from which the rows of a subtask are pointed out. */
const HIGH_SKEW = 1.5;
/** A stage with more subtasks is collapsed, unless it is skewed. */
const SUBTASKS_OPEN_MAX = 8;

export function Subtasks({ history }: { history: History }): JSX.Element | null {
  const { stages } = history.job;
  if (stages.length === 0) return null;
  return (
    <Panel title="Subtasks" note="Skew is the most rows of a subtask divided by the mean">
      {stages.map((stage) => (
        <StageSubtasks key={stage.id} history={history} stage={stage} />
      ))}
    </Panel>
  );
}

function StageSubtasks({ history, stage }: { history: History; stage: Stage }): JSX.Element {
  const loads = subtaskLoads(stage, earlierSample(history, stage));
  const skew = skewOf(stage);
  const isSkewed = (skew ?? 0) >= HIGH_SKEW;
  const rates = (it: SubtaskLoad): SubtaskLoad["rates"] =>
    history.job.state === "running" ? it.rates : undefined;
  const perSecond = (rate?: number): string => compact(rate && Math.round(rate * 10) / 10);
  return (
    <details class="subtasks" open={isSkewed || loads.length <= SUBTASKS_OPEN_MAX}>
      <summary>
        <strong>Stage {stage.id}</strong>{" "}
        <span class="muted">{plural(loads.length, "subtask")}</span>{" "}
        {skew !== null && (
          <span class={isSkewed ? "badge warn" : "badge"}>skew {skew.toFixed(1)}×</span>
        )}
      </summary>
      <Table
        label={`Subtasks of stage ${stage.id}`}
        rows={loads}
        empty="No subtask has reported yet."
        columns={[
          ["#", (it) => it.index, "number"],
          ["Node", (it) => it.node],
          [
            "Share of rows",
            ({ share }) => (
              <Meter share={share} isHigh={isSkewed && share * loads.length >= HIGH_SKEW}>
                {percent(share)}
              </Meter>
            ),
          ],
          ["Rows in", (it) => count(it.rows_in), "number"],
          ["In/s", (it) => perSecond(rates(it)?.input), "number"],
          ["Out/s", (it) => perSecond(rates(it)?.output), "number"],
          ["Busy", (it) => percent(rates(it)?.busy), "number"],
          ["Back-pressured", (it) => percent(rates(it)?.backPressured), "number"],
          ["State", (it) => bytes(it.state_bytes || null), "number"],
        ]}
      />
    </details>
  );
}
