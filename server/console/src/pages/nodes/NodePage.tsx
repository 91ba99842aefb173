// One node, in tabs. The page of a TiDB cluster's node covers all of its members.

import { Loading } from '../../components/messages';
import { nodeKind } from '../../lib/nodeKind';
import { BlockingTree } from '../../panels/BlockingTree';
import { Errors } from '../../panels/Errors';
import { Events } from '../../panels/Events';
import { Findings } from '../../panels/Findings';
import { LoadChart } from '../../panels/LoadChart';
import { RecentChanges } from '../../panels/RecentChanges';
import { Sessions } from '../../panels/Sessions';
import { SlowQueries } from '../../panels/SlowQueries';
import { TopStatements } from '../../panels/TopStatements';
import { nodeCondition, nodeName } from '../../sql/nodes';
import { sql } from '../../sql/template';
import type { Fleet } from '../../state/nodes';
import { href } from '../../state/route';
import { Scope } from '../../state/scope';
import { useTablesOfNode } from '../../state/tables';
import { useTime } from '../../state/time';
import { isSettled, useQuery } from '../../state/useQuery';
import { DatabaseLog } from './DatabaseLog';
import { HealthCharts } from './HealthCharts';
import { HostCharts } from './HostCharts';
import { NodeFacts } from './NodeFacts';
import { PushedTables, PushProblems } from './PushedTables';
import { Replication } from './Replication';
import { Settings } from './Settings';
import { SourceCosts } from './SourceCosts';
import { FailingLogin, Sources, type Source } from './Sources';
import { Tables } from './Tables';
import { clusterOf, Topology } from './Topology';

export function NodePage({ type, id, tab, fleet }: { type: string; id: string; tab: string | null; fleet: Fleet }) {
  const node = `${type}/${id}`;
  const nodes = [
    node,
    ...fleet.nodes
      .filter((own) => clusterOf(own) === node)
      .map(nodeName)
      .sort(),
  ].join(',');
  const source = useQuery<Source & { engine: string }>(sql`
SELECT *, IF(version LIKE '%TiDB%', 'tidb', kind) AS engine FROM ${useTime().table('sources', 'lastKnown')}
WHERE ${nodeCondition(node)} AND kind IN ('mysql', 'postgres', 'redis') LIMIT 1`);
  const tables = useTablesOfNode(node);
  if (!isSettled(source) || !isSettled(fleet.query) || !isSettled(tables.query)) return <Loading />;
  const database = source.answer?.rows[0];
  const engine = database?.engine;
  const hasCosts = engine !== undefined && tables.rows.some((table) => table.table_name === 'source_costs');
  const { isDatabase, hasStatus, tabs } = nodeKind({ engine, hasMembers: nodes !== node, tables: tables.rows });
  const hasTab = (wanted: string | null) => tabs.some(({ name }) => name === wanted);
  const current = hasTab(tab) ? tab : tabs[0]?.name;
  return (
    <Scope nodes={nodes}>
      <NodeFacts
        type={type}
        id={id}
        node={fleet.nodes.find((own) => nodeName(own) === node)}
        isDatabase={isDatabase}
        hasHostTab={hasTab('host')}
      >
        {database && <FailingLogin source={database} />}
        {!isDatabase && <PushProblems node={node} tables={tables} />}
      </NodeFacts>
      <nav class="tabs" aria-label="Sections">
        {tabs.map(({ name, label }) => (
          <a
            key={name}
            href={href(`nodes/${node}`, { tab: name })}
            aria-current={name === current ? 'page' : undefined}
          >
            {label}
          </a>
        ))}
      </nav>
      {current === 'health' && (
        <>
          <Findings node={nodes} />
          {!engine && <HostCharts node={node} />}
          {isDatabase && <LoadChart />}
          {isDatabase && <TopStatements pageSize={5} />}
          {hasStatus && <HealthCharts />}
          <Topology fleet={fleet} node={node} />
          {hasStatus && <Replication />}
          {!hasTab('logs') && <Events isOptional />}
        </>
      )}
      {current === 'sessions' && (
        <>
          <BlockingTree nodes={nodes} />
          <Sessions />
        </>
      )}
      {current === 'tables' && <Tables engine={engine} />}
      {current === 'pushed' && <PushedTables node={node} tables={tables} />}
      {current === 'logs' && (
        <>
          <Events />
          <Errors />
          <DatabaseLog />
          <SlowQueries />
        </>
      )}
      {current === 'settings' && (
        <>
          <RecentChanges node={nodes} />
          <Settings node={node} />
        </>
      )}
      {current === 'host' && (
        <>
          <Sources node={node} />
          {hasCosts && <SourceCosts node={node} />}
          <HostCharts node={node} />
        </>
      )}
    </Scope>
  );
}
