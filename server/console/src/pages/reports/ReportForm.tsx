// Chooses a report's nodes and reference. Its range is the time picker's.

import { useState } from 'preact/hooks';
import type { ReportRequest } from '../../api/report';
import { Card } from '../../components/Card';
import { NodeSelect } from '../../components/inputs';
import { Notice } from '../../components/messages';
import { formatTime, isUtc, parseLocalInput, parseTime, toLocalInput, toRfc3339 } from '../../lib/format';
import { sql } from '../../sql/template';
import { useParam } from '../../state/route';
import { useTime, type Samples } from '../../state/time';
import { useQuery } from '../../state/useQuery';

const DAY_MS = 86_400_000;
const BASELINE_PREFIX = 'baseline:';

const REFERENCES = {
  '': 'The time before the range',
  day: 'The same time a day earlier',
  week: 'The same time a week earlier',
  custom: 'Another range',
};

const iso = (timeMs: number) => new Date(timeMs).toISOString();

function comparison(reference: string, samples: Samples, custom: { from: string; to: string }): Partial<ReportRequest> {
  const earlier = (days: number) => ({ compare_from: iso(parseTime(samples.firstAt) - days * DAY_MS) });
  if (reference === 'day') return earlier(1);
  if (reference === 'week') return earlier(7);
  if (reference === 'custom')
    return { compare_from: iso(parseLocalInput(custom.from)), compare_to: iso(parseLocalInput(custom.to)) };
  return reference.startsWith(BASELINE_PREFIX) ? { baseline: reference.slice(BASELINE_PREFIX.length) } : {};
}

interface Props {
  isRunning: boolean;
  onSubmit: (requestFor: (samples: Samples) => ReportRequest) => void;
  onCancel: () => void;
}

export function ReportForm({ isRunning, onSubmit, onCancel }: Props) {
  const { samples: shown, firstSample, atMs, rangeS } = useTime();
  const [nodes, setNodes] = useParam('nodes');
  const [reference, setReference] = useParam('compare');
  const [custom, setCustom] = useState(() => {
    const startMs = (atMs ?? Date.now()) - rangeS * 1000;
    return { from: toLocalInput(startMs - rangeS * 1000), to: toLocalInput(startMs) };
  });
  // The fields hold wall-clock times, so they are converted when the user switches the zone.
  const [wasUtc, setWasUtc] = useState(isUtc());
  if (wasUtc !== isUtc()) {
    const convert = (text: string) => text && toLocalInput(parseLocalInput(text, wasUtc));
    setCustom({ from: convert(custom.from), to: convert(custom.to) });
    setWasUtc(isUtc());
  }
  const baselines = useQuery<{ name: string }>(
    sql`SELECT name FROM information_schema.history_baselines ORDER BY name`,
  );
  const submit = (event: Event) => {
    event.preventDefault();
    onSubmit((samples) => {
      const range = { from: toRfc3339(samples.firstAt), to: toRfc3339(samples.lastAt) };
      return { ...range, ...comparison(reference, samples, custom), nodes: nodes ? [nodes] : [] };
    });
  };
  const timeField = (end: 'from' | 'to') => (
    <label class="field">
      <span>Compare {end}</span>
      <input
        type="datetime-local"
        step={1}
        required
        value={custom[end]}
        onInput={(event) => setCustom({ ...custom, [end]: event.currentTarget.value })}
      />
    </label>
  );
  const { obstacle } = firstSample;
  return (
    <Card
      title="Workload report"
      subtitle={shown && `${formatTime(shown.firstAt)} to ${formatTime(shown.lastAt)}. The time picker sets the range.`}
    >
      {obstacle?.kind === 'unavailable' && <Notice tone="neutral">{obstacle.message}</Notice>}
      <form class="form-row" onSubmit={submit}>
        <NodeSelect label="Nodes" none="All nodes" value={nodes} onChange={setNodes} />
        <label class="field">
          <span>Compare with</span>
          <select value={reference} onChange={(event) => setReference(event.currentTarget.value)}>
            {Object.entries(REFERENCES).map(([id, label]) => (
              <option key={id} value={id}>
                {label}
              </option>
            ))}
            {baselines.answer?.rows.map(({ name }) => (
              <option key={name} value={BASELINE_PREFIX + name}>
                Baseline {name}
              </option>
            ))}
          </select>
        </label>
        {reference === 'custom' && timeField('from')}
        {reference === 'custom' && timeField('to')}
        <button type="submit" class="primary" disabled={isRunning || obstacle !== undefined}>
          Create report
        </button>
        {isRunning && (
          <button type="button" onClick={onCancel}>
            Cancel
          </button>
        )}
      </form>
    </Card>
  );
}
