// The Reports page. The server builds the report with the code of `unum report`.

import { useEffect, useRef } from 'preact/hooks';
import { fetchReport, type Report, type ReportRequest } from '../../api/report';
import { Card } from '../../components/Card';
import { Empty, Loading, Notice } from '../../components/messages';
import { localizeTimes } from '../../lib/format';
import { parseExact } from '../../lib/json';
import { Scope } from '../../state/scope';
import { readSamples, useTime, type Samples } from '../../state/time';
import { useAction } from '../../state/useAction';
import { ReportForm } from './ReportForm';
import { ReportSections } from './ReportSections';
import { ReportSummary } from './ReportSummary';

interface Created {
  request: ReportRequest;
  report: Report;
  /** The time picker's selection when the report was requested. */
  selection: string;
}

/** Outlasts the page, so that Back from one of the report's links returns to it. */
let latest: Created | undefined;

export function ReportsPage() {
  const time = useTime();
  const selection = `${time.atMs} ${time.rangeS}`;
  const action = useAction<Created>();
  const { isRunning, error } = action;
  const create = (requestFor: (samples: Samples) => ReportRequest) => {
    latest = undefined;
    action.start(async (signal) => {
      const request = requestFor(await readSamples(time, signal));
      const report = parseExact(await fetchReport(request, 'json', signal)) as Report;
      latest = { request, report, selection };
      return latest;
    });
  };

  // A report on another range must not stay under the new time.
  const reset = useRef(action.reset);
  useEffect(() => reset.current(), [selection]);
  const result = latest?.selection === selection ? latest : undefined;
  return (
    <>
      <ReportForm isRunning={isRunning} onSubmit={create} onCancel={action.reset} />
      {result ? (
        <Scope nodes={result.request.nodes?.join(',') ?? ''}>
          <ReportSummary request={result.request} report={result.report} />
          <ReportSections report={result.report} />
        </Scope>
      ) : (
        <Card title="Report">
          {isRunning && <Loading>Creating the report. On a large fleet, this can take minutes.</Loading>}
          {error && <Notice tone="critical">{localizeTimes(error.message)}</Notice>}
          {!isRunning && !error && (
            <Empty icon="reports">
              A report ranks what went wrong in the range by its cost, and lists what changed just before.
            </Empty>
          )}
        </Card>
      )}
    </>
  );
}
