// Which pushed tables exist. The shell reads this once for all panels.

import { useMemo } from 'preact/hooks';
import { listing, privilegesToRead, type CatalogRow } from '../lib/catalog';
import { historyTable } from '../sql/pushed';
import { onlyIf, sql } from '../sql/template';
import type { HasPrivilege } from './privileges';
import { useQuery, type Catalog } from './useQuery';

export function useCatalog(hasPrivilege: HasPrivilege): Catalog {
  const { answer, error } = useQuery<CatalogRow>(sql`
SELECT SUBSTRING(table_name, 9) AS table_name, 'present' AS place, NULL AS first_sample_id, NULL AS last_sample_id
FROM information_schema.tables WHERE table_schema = 'unum' AND LEFT(table_name, 8) = 'cluster_'
UNION ALL SELECT table_name, 'history', first_sample_id, last_sample_id FROM information_schema.history_tables`);
  const isListed = useMemo(() => answer && listing(answer.rows), [answer]);
  const hasStatements = isListed?.({ table: 'statements_summary', at: 'history' }) ?? false;
  const statements = useQuery(onlyIf(hasStatements, sql`SELECT * FROM ${historyTable('statements_summary')} LIMIT 0`));
  const ofDatabases = () => {
    if (!statements.answer) return statements.error ? 'possible' : 'loading';
    return statements.answer.columns.some(({ name }) => name === 'is_top_level') ? 'possible' : 'absent';
  };
  return (use) => {
    if (!isListed) return error ? 'possible' : 'loading';
    if (isListed(use)) return use.needsDatabase ? ofDatabases() : 'possible';
    const granted = privilegesToRead(use.table).map(hasPrivilege);
    if (granted.includes(undefined)) return 'loading';
    // The server's refusal names the missing privilege.
    return granted.includes(false) ? 'possible' : 'absent';
  };
}
