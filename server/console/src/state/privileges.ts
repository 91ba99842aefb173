// The user's privileges. They only enable controls and spare queries: the server authorizes every statement.

import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Session } from '../api/session';
import { sql } from '../sql/template';
import { useConnection } from './connection';
import { useTime } from './time';
import { useQuery } from './useQuery';

export type Privilege = 'ALL' | 'SELECT ON *' | 'CONFIG' | 'CONNECTION_ADMIN' | 'NODE_ADMIN' | 'PROCESS';

/** Returns undefined until the grants are known. */
export type HasPrivilege = (privilege: Privilege) => boolean | undefined;

export function useGrants(session: Session): HasPrivilege {
  const { answer } = useQuery<{ name: string }>(sql`
SELECT DISTINCT IF(privilege = 'SELECT' AND granted_on = '*', 'SELECT ON *', privilege) AS name
FROM information_schema.grants
WHERE NOT is_role
  AND (grantee = ${session.user ?? ''} OR grantee IN (SELECT role_name FROM information_schema.enabled_roles))
UNION SELECT 'ALL' FROM information_schema.enabled_roles WHERE role_name = 'admin'`);
  return (privilege) => !session.authentication || answer?.rows.some(({ name }) => [privilege, 'ALL'].includes(name));
}

export const PrivilegeContext = createContext<HasPrivilege>(() => undefined);
export const usePrivilege = (privilege: Privilege) => useContext(PrivilegeContext)(privilege);

/** The reason why the user cannot make a change now, if there is one. */
export function useRestriction(privilege: Privilege): string | undefined {
  const isGranted = usePrivilege(privilege);
  const { isPast } = useTime();
  const { error } = useConnection();
  if (!isGranted) return `Requires the ${privilege} privilege.`;
  if (isPast) return 'Changes are disabled while you view the past.';
  return error && 'Changes are disabled while the data is stale.';
}
