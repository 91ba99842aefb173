// A report's first page: its findings and the changes in its range.

import {
  fetchReport,
  type Report,
  type ReportChange,
  type ReportFinding,
  type ReportFormat,
  type ReportRange,
  type ReportRequest,
} from '../../api/report';
import { Card } from '../../components/Card';
import { Code, NodeLink } from '../../components/cells';
import { Empty, Notice } from '../../components/messages';
import { download } from '../../lib/download';
import { formatPercent, formatSeconds, formatTime, plural } from '../../lib/format';
import { useAction } from '../../state/useAction';
import { STATUS_LABELS } from './ReportSections';

const FILES: [format: ReportFormat, label: string, name: string][] = [
  ['html', 'HTML', 'report.html'],
  ['markdown', 'Markdown', 'report.md'],
  ['json', 'JSON', 'report.json'],
];

const span = ({ from, to }: Pick<ReportRange, 'from' | 'to'>) => `${formatTime(from)} to ${formatTime(to)}`;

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

function Finding({ finding }: { finding: ReportFinding }) {
  const cost = `${finding.is_lower_bound ? 'at least ' : ''}${formatSeconds(finding.db_time_s)}`;
  return (
    <article class="report-finding">
      <h3>
        <NodeLink name={finding.node} others={finding.other_nodes} />: {finding.summary}
      </h3>
      <p class="muted">
        {finding.db_time_s !== null &&
          `It cost ${cost} of database time, and ${formatPercent(finding.db_time_percent)} of this node's total. `}
        Seen from {span({ from: finding.onset.to, to: finding.last_seen })}.
      </p>
      <Code text={finding.statement} />
      <ul class="report-list">
        {finding.details.map((detail, index) => (
          <li key={index}>
            {detail.text} <Code text={detail.statement} />
          </li>
        ))}
      </ul>
      {finding.changes.length > 0 && (
        <>
          <h4>
            Changed just before <span class="muted">(a coincidence in time, not a proven cause)</span>
          </h4>
          <ChangeList changes={finding.changes} />
        </>
      )}
    </article>
  );
}

export function ReportSummary({ request, report }: { request: ReportRequest; report: Report }) {
  const saving = useAction();
  const claims = report.findings.flatMap((finding) => [finding, ...finding.details, ...finding.changes]);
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
        {saving.error && <Notice tone="critical">{saving.error.message}</Notice>}
        <p class="footnote">
          Compared with {span(report.reference)}: {report.reference_origin}. Nodes:{' '}
          {report.node_filter.join(', ') || 'all'}.
        </p>
        {report.gaps.length > 0 && (
          <Notice tone="warning">History has no samples from {report.gaps.map(span).join(', ')}.</Notice>
        )}
        {report.caveats.map((caveat, index) => (
          <Notice key={index} tone="warning">
            <b>{STATUS_LABELS[caveat.status]}</b> ({caveat.subject}): {caveat.message}
          </Notice>
        ))}
        {report.findings.length === 0 && (
          <Empty>No findings{report.caveats.length > 0 && ' in what could be checked'}.</Empty>
        )}
        {report.findings.map((finding, index) => (
          <Finding key={index} finding={finding} />
        ))}
        {report.omitted_findings > 0 && (
          <p class="footnote">
            Not shown: {plural(report.omitted_findings, 'smaller finding')}. Select nodes to see more.
          </p>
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
