// The user's privileges. They only enable controls and spare queries: the server authorizes every statement.

import { createContext } from 'preact';
import { useContext } from 'preact/hooks';
import type { Session } from '../api/session';
import { sql } from '../sql/template';
import { useConnection } from './connection';
import { useTime } from './time';
import { useQuery } from './useQuery';

/** `CONFIG` stands for that privilege on any nodes. */
export type Privilege =
  | 'ALL'
  | 'SELECT ON *'
  | 'CONFIG'
  | `CONFIG ON TYPE ${string}`
  | 'CONNECTION_ADMIN'
  | 'NODE_ADMIN'
  | 'PROCESS'
  | `WRITE ON ${string}`;

interface Grant {
  privilege: string;
  granted_on: string | null;
}

function covers({ privilege, granted_on }: Grant, wanted: Privilege): boolean {
  const scoped = `${privilege} ON ${granted_on ?? ''}`;
  if (scoped === 'CONFIG ON ALL') return wanted.startsWith('CONFIG');
  return ['ALL', wanted].includes(privilege) || scoped === wanted;
}

/** Returns undefined until the grants are known. */
export type HasPrivilege = (privilege: Privilege) => boolean | undefined;

export function useGrants(session: Session): HasPrivilege {
  const { answer } = useQuery<Grant>(sql`
SELECT privilege AS privilege, granted_on AS granted_on FROM information_schema.grants
WHERE NOT is_role
  AND (grantee = ${session.user ?? ''} OR grantee IN (SELECT role_name FROM information_schema.enabled_roles))
UNION SELECT 'ALL', NULL FROM information_schema.enabled_roles WHERE role_name = 'admin'`);
  return (privilege) => !session.authentication || answer?.rows.some((grant) => covers(grant, privilege));
}

export const PrivilegeContext = createContext<HasPrivilege>(() => undefined);
export const usePrivilege = (privilege: Privilege) => useContext(PrivilegeContext)(privilege);

/** The reason why the user cannot make a change now, if there is one. Of several privileges, any suffices. */
export function useRestriction(privilege: Privilege | Privilege[]): string | undefined {
  const sufficient = [privilege].flat();
  const isGranted = sufficient.some(useContext(PrivilegeContext));
  const { isPast } = useTime();
  const { error } = useConnection();
  if (!isGranted) return `Requires the ${sufficient.join(' or ')} privilege.`;
  if (isPast) return 'Changes are disabled while you view the past.';
  return error && 'Changes are disabled while the data is stale.';
}
