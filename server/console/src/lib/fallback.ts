// Takes apart the prose in `cluster_sources`, which is all that old samples and agents before 0.4.0 have.

/** Splits a source's message, `table: cause; remedy; table: …`, by table. */
export function remedies(message: string): { table: string; text: string }[] {
  return message.split(/; (?=[a-z_]+: )/).flatMap((part) => {
    const [, table, text] = /^([a-z_]+): (.*)$/s.exec(part) ?? [];
    return table && text ? [{ table, text }] : [];
  });
}
