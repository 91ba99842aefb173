/**
 * Omits warnings about the status of other nodes. The server warns of every node that has rows in a table, even if the
 * query selects only one.
 */
export function warningsOfNode(warnings: string[], node: string): string[] {
  return warnings.filter((warning) => (/^(?:the source of )?node (\S+\/\S+) /.exec(warning)?.[1] ?? node) === node);
}
