// The definition of a rule, as a form and as a statement.

import { identifier, quote } from '../sql/template';
import type { Privilege } from '../state/privileges';
import { parseDuration, toDuration } from './duration';

/** The parts of a rule that saving replaces. */
export interface StoredRule {
  on_type: string | null;
  severity: string;
  for_s: string;
  hint: string | null;
  definition: string;
}

export type RuleFields = Record<'type' | 'severity' | 'duration' | 'hint' | 'definition', string>;

export function fieldsOf({ on_type, severity, for_s, hint, definition }: StoredRule): RuleFields {
  return { type: on_type ?? '', severity, duration: toDuration(Number(for_s)), hint: hint ?? '', definition };
}

export const isSame = (a: RuleFields, b: RuleFields) =>
  (Object.keys(a) as (keyof RuleFields)[]).every((field) => a[field] === b[field]);

/** What follows `CREATE RULE`. Returns undefined if the duration is invalid. */
export function ruleClauses(name: string, fields: RuleFields): string | undefined {
  const { type, severity, duration, hint, definition } = fields;
  const seconds = parseDuration(duration);
  if (seconds === undefined) return undefined;

  const onType = type && ` ON TYPE ${quote(type)}`;
  const clauses = [
    `${identifier(name).text}${onType} SEVERITY ${severity.toUpperCase()}`,
    seconds > 0 && `FOR ${quote(toDuration(seconds))}`,
    hint && `HINT ${quote(hint)}`,
    `AS ${definition}`,
  ];
  return clauses.filter(Boolean).join('\n');
}

/** The privileges that each allow changing a rule with this `ON TYPE`. */
export const rulePrivileges = (type: string | null): Privilege[] =>
  type ? ['NODE_ADMIN', `CONFIG ON TYPE ${type}`] : ['NODE_ADMIN'];
