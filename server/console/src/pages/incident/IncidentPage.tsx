// The Incident page: a finding at `#/incident?finding=ID`, or the selected period at `#/incident?nodes=…`.

import { useEffect } from 'preact/hooks';
import { NodeSelect } from '../../components/inputs';
import { INCIDENT_RULE } from '../../lib/findings';
import { parseTime } from '../../lib/format';
import { BlockingTree } from '../../panels/BlockingTree';
import { Events } from '../../panels/Events';
import { LinkedFinding, useFinding, type Finding } from '../../panels/Findings';
import { LoadChart } from '../../panels/LoadChart';
import { RecentChanges } from '../../panels/RecentChanges';
import { Sessions } from '../../panels/Sessions';
import { TopStatements } from '../../panels/TopStatements';
import { integer, sql } from '../../sql/template';
import { useConnection } from '../../state/connection';
import { setParams, withParams, type Route } from '../../state/route';
import { useSampleRange } from '../../state/sampleRange';
import { Scope } from '../../state/scope';
import { atParam, RANGES_S } from '../../state/selection';
import { useTime } from '../../state/time';
import { Diagnosis } from './Diagnosis';

/** The least time before a finding that its charts show. */
const LEAD_S = 600;

function Context({ nodes }: { nodes: string }) {
  return (
    <>
      <LoadChart />
      <TopStatements pageSize={5} />
      <BlockingTree nodes={nodes} />
      <Sessions />
      <div class="columns even">
        <Events />
        <RecentChanges node={nodes} />
      </div>
    </>
  );
}

/** Moves the time picker to the finding, unless the URL selects a time. */
function useTimeOf(finding: Finding | undefined, params: URLSearchParams): void {
  const { nowMs } = useConnection();
  useEffect(() => {
    if (!finding || params.has('at') || params.has('range')) return;
    const endMs = finding.resolved_at ? parseTime(finding.resolved_at) : nowMs();
    const neededS = (endMs - parseTime(finding.started_at)) / 1000 + LEAD_S;
    const rangeS = RANGES_S.find((seconds) => seconds >= neededS) ?? Math.max(...RANGES_S);
    location.replace(withParams({ range: String(rangeS), at: finding.resolved_at && atParam(endMs) }));
  }, [finding, params, nowMs]);
}

function OfFinding({ id, params }: { id: string; params: URLSearchParams }) {
  const query = useFinding(id);
  const finding = query.answer?.rows[0];
  useTimeOf(finding, params);
  const nodes = [finding?.node_type, finding?.node_id].filter(Boolean).join('/');
  return (
    <>
      <LinkedFinding id={id} query={query} />
      {finding && (
        <Scope nodes={nodes}>
          {finding.node_id && (
            <Diagnosis
              subject={integer(finding.id)}
              kind={finding.rule === INCIDENT_RULE ? finding.item : null}
              isCurrent={finding.state !== 'resolved'}
            />
          )}
          <Context nodes={nodes} />
        </Scope>
      )}
    </>
  );
}

function OfPeriod({ nodes }: { nodes: string }) {
  const { first, last } = useSampleRange();
  return (
    <Scope nodes={nodes}>
      <div class="toolbar">
        <NodeSelect
          label="Nodes"
          none="All databases"
          value={nodes}
          onChange={(value) => setParams({ nodes: value })}
        />
        <span class="muted">The selected period is compared with the time before it.</span>
      </div>
      <Diagnosis subject={sql`${first}, ${last}, ${nodes}`} isCurrent={!useTime().isPast} />
      <Context nodes={nodes} />
    </Scope>
  );
}

export function IncidentPage({ route: { params } }: { route: Route }) {
  const id = params.get('finding');
  return id === null ? <OfPeriod nodes={params.get('nodes') ?? ''} /> : <OfFinding id={id} params={params} />;
}
