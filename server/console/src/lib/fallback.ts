// Takes apart the prose in `cluster_sources`, for stored samples that have no `source_problems`.

/** Splits a source's message, `table: cause; remedy; table: …`, by table. */
export function remedies(message: string): { table: string; text: string }[] {
  return message.split(/; (?=[a-z_]+: )/).flatMap((part) => {
    const [, table, text] = /^([a-z_]+): (.*)$/s.exec(part) ?? [];
    return table && text ? [{ table, text }] : [];
  });
}
