// Decides what the editor confirms, refuses and shares. The server alone decides what a user may run.

const LINE_COMMENT = String.raw`(?:#[^\r\n]*|--(?:[ \t][^\r\n]*)?)\n`;

/** Excludes executable comments and nested ones, whose end depends on the dialect. */
const BLOCK_COMMENT = String.raw`/\*(?![!MT])(?:(?!/\*|\*/).)*\*/`;

const READ = new RegExp(
  String.raw`^(?:[\s(]|${LINE_COMMENT}|${BLOCK_COMMENT})*(?:SELECT|WITH|SHOW|EXPLAIN|DESC|DESCRIBE|ADMIN\s+SHOW)\b`,
  'is',
);

/** Whether a statement is certain to change nothing. */
export const isReadOnly = (statement: string) => READ.test(statement);

const GAP = String.raw`(?:\s|${LINE_COMMENT}|${BLOCK_COMMENT})`;

/** Matches a statement's first words. A space in `words` stands for any white space and comments. */
const startsWith = (words: string) => new RegExp(String.raw`^${GAP}*(?:${words.replaceAll(' ', `${GAP}+`)})\b`, 'is');

/** These need no session, or the server refuses them and names the statement to use. */
const SESSIONLESS = startsWith('ROLLBACK CHANGE|SET (?:CONFIG|GLOBAL|PERSIST|PASSWORD|DEFAULT)');
const BEGIN = startsWith(
  String.raw`BEGIN|START TRANSACTION|SAVEPOINT|SET (?:\w+ )?TRANSACTION|SET\b.*\bautocommit\W*(?:0|OFF|FALSE)`,
);
const END = startsWith('COMMIT|ROLLBACK');
const SETTING = startsWith('SET|USE');

/** What a statement would do to a session, which HTTP lacks: begin or end a transaction, or change a setting. */
export function sessionEffect(statement: string): 'begin' | 'end' | 'setting' | undefined {
  if (SESSIONLESS.test(statement)) return undefined;
  if (BEGIN.test(statement)) return 'begin';
  if (END.test(statement)) return 'end';
  return SETTING.test(statement) ? 'setting' : undefined;
}

const CHANGES_SETTINGS = startsWith('SET CONFIG|UPDATE|RESUME CHANGE|ROLLBACK CHANGE');
const QUOTED_OR_COMMENT = new RegExp(
  String.raw`'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"|\x60[^\x60]*\x60|${LINE_COMMENT}|${BLOCK_COMMENT}`,
  'gs',
);
const WAIT = /(?<!(?:[=,.]|\bGUARD)\s*)\bWAIT\b\s*(\d[\w.]*)?\s*(?=$|;|(?:ENFORCE|FORCE|ROLLOUT|CANARY|IF|CHANGE)\b)/i;

/** The time after a change's `WAIT`, which is empty if it has none. Undefined if the statement does not wait. */
export function waitTime(statement: string): string | undefined {
  if (!CHANGES_SETTINGS.test(statement)) return undefined;
  const words = `${statement}\n`.replace(QUOTED_OR_COMMENT, (text) =>
    /^['"`]/.test(text) ? (/^.(\d[\w.]*).$/.exec(text)?.[1] ?? ' _ ') : ' ',
  );
  const match = WAIT.exec(words);
  return match ? (match[1] ?? '') : undefined;
}

/** A service can declare any setting secret, so every value of a setting counts. */
const SETS_SECRET = /\b(?:IDENTIFIED|SET\b.*\bCONFIG|UPDATE\b.*\bSET)\b/is;

/** These two are a coarser form of the rules in proto/src/model/secrets.rs. */
const SECRET_NAME =
  /(?:passw(?:or)?d|passphrase|secret|token|credential|conninfo|webhook|(?:api|access|auth|[_.-])key|(?:require|user|ssh)pass|(?:master|primary)auth|(?<![a-z])(?:pass|pwd|auth|dsn))s?(?![a-z])/i;
const SECRET_VALUE =
  /:\/\/[^\s/:]*:[^\s/]+@|:\S+@(?:tcp|unix)\b|PRIVATE KEY|\b[Bb]earer \S{8}|hooks\.slack\.com|\b(?:unum_enroll_|gh[pos]_|github_pat_|glpat-|xox[bpa]-|A[KS]IA|AIza|sk-|sk_live_|hvs\.|npm_|pypi-|SG\.|eyJ)[\w.-]{8}/;

/** Whether a statement may contain a password or another secret. This errs on the side of true. */
export function mayContainSecret(statement: string): boolean {
  const hasLiteral = /['"]/.test(statement);
  return SETS_SECRET.test(statement) || SECRET_VALUE.test(statement) || (hasLiteral && SECRET_NAME.test(statement));
}
