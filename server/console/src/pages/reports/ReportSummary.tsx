// A report's first page: its findings and the changes in its range.

import type { ReportChange, ReportRange } from '../../api/incident';
import { fetchReport, type Report, type ReportFormat, type ReportRequest } from '../../api/report';
import { Card } from '../../components/Card';
import { Code, NodeLink } from '../../components/cells';
import { Empty, Notice } from '../../components/messages';
import { download } from '../../lib/download';
import { formatTime, localizeTimes, plural } from '../../lib/format';
import { IncidentView } from '../../panels/incident/IncidentView';
import { useAction } from '../../state/useAction';
import { STATUS_LABELS } from './ReportSections';

const FILES: [format: ReportFormat, label: string, name: string][] = [
  ['html', 'HTML', 'report.html'],
  ['markdown', 'Markdown', 'report.md'],
  ['json', 'JSON', 'report.json'],
];

const span = ({ from, to }: Pick<ReportRange, 'from' | 'to'>) => `${formatTime(from)} to ${formatTime(to)}`;

/** The same sentence as in the report's files. */
function describeNoFindings({ caveats, blind_spots, sections }: Report): string {
  const scope = caveats.length + blind_spots.length > 0 ? ' in what could be checked' : '';
  // The first table lists the findings of the rules.
  const reported = Number(sections[0]?.tables[0]?.rows[0]?.total ?? 0);
  if (reported === 0) return `No findings${scope}.`;
  return `The report's own checks found nothing${scope}, but rules reported ${plural(reported, 'finding')}.`;
}

function ChangeList({ changes }: { changes: ReportChange[] }) {
  return (
    <ul class="report-list">
      {changes.map((change, index) => (
        <li key={index}>
          <span class="muted">
            {change.is_time_exact ? 'At' : 'By'} {formatTime(change.time)}
          </span>{' '}
          <NodeLink name={change.node} others={change.other_nodes} />: {change.text} <Code text={change.statement} />
        </li>
      ))}
    </ul>
  );
}

export function ReportSummary({ request, report }: { request: ReportRequest; report: Report }) {
  const saving = useAction();
  const claims = report.findings.flatMap((finding) => [
    finding,
    ...finding.chain,
    ...finding.details,
    ...finding.changes,
  ]);
  const buttons = FILES.map(([format, label, name]) => (
    <button
      type="button"
      class="small"
      key={format}
      disabled={saving.isRunning}
      onClick={() => saving.start(async (signal) => download(name, await fetchReport(request, format, signal)))}
    >
      Download {label}
    </button>
  ));
  return (
    <>
      <Card
        title="Report findings"
        subtitle={span(report.range)}
        tools={buttons}
        statements={claims.map((claim) => claim.sql)}
      >
        {saving.error && <Notice tone="critical">{localizeTimes(saving.error.message)}</Notice>}
        <p class="footnote">
          Compared with {span(report.reference)}: {report.reference_origin}. Nodes:{' '}
          {report.node_filter.join(', ') || 'all'}.
        </p>
        {report.gaps.length > 0 && (
          <Notice tone="warning">History has no samples from {report.gaps.map(span).join(', ')}.</Notice>
        )}
        {report.caveats.map((caveat, index) => (
          <Notice key={index} tone="warning">
            <b>{STATUS_LABELS[caveat.status]}</b> ({caveat.subject}): {localizeTimes(caveat.message)}
          </Notice>
        ))}
        {report.findings.length === 0 && <Empty>{describeNoFindings(report)}</Empty>}
        {report.findings.map((finding, index) => (
          <IncidentView key={index} incident={finding} isCurrent={false} />
        ))}
        {report.omitted_findings > 0 && (
          <p class="footnote">
            Not shown: {plural(report.omitted_findings, 'smaller finding')}. Select nodes to see more.
          </p>
        )}
        {report.blind_spots.length > 0 && (
          <details class="footnote">
            <summary>What the databases do not report</summary>
            {report.blind_spots.map(({ subject, node, other_nodes, message }, index) => (
              <p key={index}>
                <b>{subject}</b> on <NodeLink name={node} others={other_nodes} />: {localizeTimes(message)}
              </p>
            ))}
          </details>
        )}
      </Card>
      {report.changes.length > 0 && (
        <Card title="Latest changes in the range" statements={report.changes.map((change) => change.sql)}>
          <div class="card-body">
            <ChangeList changes={report.changes} />
          </div>
        </Card>
      )}
    </>
  );
}
