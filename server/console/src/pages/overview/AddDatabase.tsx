// The next step in a cluster that monitors no database.

import { isMissingData } from '../../api/query';
import { Card } from '../../components/Card';
import { clusterTable } from '../../sql/pushed';
import { sql } from '../../sql/template';
import { useQuery } from '../../state/useQuery';

/** Whether it is known that no agent monitors a database. */
export function useHasNoDatabase(): boolean {
  const { answer, error } = useQuery(
    sql`SELECT 1 FROM ${clusterTable('sources', 'lastKnown')} WHERE kind IN ('mysql', 'postgres', 'redis', 'tidb') LIMIT 1`,
  );
  return error ? isMissingData(error) : answer?.rows.length === 0;
}

export function AddDatabase() {
  return (
    <Card title="Add a database">
      <div class="card-body stack">
        <p>
          On a host that runs <code>unum agent</code> and can reach the database, run one of these commands:
        </p>
        <pre class="block">
          {[
            'postgres://HOST:5432 --admin postgres',
            'mysql://HOST:3306 --admin root',
            'redis://HOST:6379 --admin default',
          ]
            .map((words) => `unum database add ${words}`)
            .join('\n')}
        </pre>
        <p class="muted">
          The command creates a monitoring account. Without <code>--admin</code>, it prints the grants for you to run.
        </p>
      </div>
    </Card>
  );
}
