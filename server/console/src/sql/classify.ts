// Decides whether the editor asks for confirmation. The server alone decides what a user may run.

const LINE_COMMENT = String.raw`(?:#[^\r\n]*|--(?:[ \t][^\r\n]*)?)\n`;

/** Excludes executable comments and nested ones, whose end depends on the dialect. */
const BLOCK_COMMENT = String.raw`/\*(?![!MT])(?:(?!/\*|\*/).)*\*/`;

const READ = new RegExp(
  String.raw`^(?:[\s(]|${LINE_COMMENT}|${BLOCK_COMMENT})*(?:SELECT|WITH|SHOW|EXPLAIN|DESC|DESCRIBE|ADMIN\s+SHOW)\b`,
  'is',
);

/** Whether a statement is certain to change nothing. */
export const isReadOnly = (statement: string) => READ.test(statement);
