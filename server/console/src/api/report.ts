// POST /v1/report. The types mirror client/report/src/model.rs.

import { utcOffset } from '../lib/format';
import { request } from './http';
import type { Incident, ReportChange, ReportRange } from './incident';
import type { AnyRow } from './query';

const TIMEOUT_MS = 10 * 60_000;

export interface ReportRequest {
  from: string;
  to: string;
  compare_from?: string;
  compare_to?: string;
  baseline?: string;
  nodes?: string[];
}

export type ReportFormat = 'html' | 'markdown' | 'json';

export function fetchReport(body: ReportRequest, format: ReportFormat, signal?: AbortSignal): Promise<string> {
  return request('POST', '/v1/report', {
    body: { ...body, format, utc_offset: utcOffset(Date.parse(body.from)) },
    timeoutMs: TIMEOUT_MS,
    signal,
  });
}

export type ReportStatus = 'ok' | 'no_data' | 'withheld' | 'failed';

export interface Report {
  range: ReportRange;
  reference: ReportRange;
  reference_origin: string;
  node_filter: string[];
  gaps: { from: string; to: string }[];
  caveats: { subject: string; status: ReportStatus; message: string }[];
  blind_spots: { subject: string; node: string; other_nodes: number; message: string }[];
  findings: Incident[];
  omitted_findings: number;
  changes: ReportChange[];
  sections: { id: string; title: string; charts: ReportChart[]; tables: ReportTable[] }[];
}

export interface ReportSource {
  id: string;
  title: string;
  sql: string;
  status: ReportStatus;
  message: string | null;
  warnings: string[];
}

export interface ReportChart extends ReportSource {
  /** Bucket boundaries: one more than each series has values. */
  times: string[];
  series: { name: string; values: (number | null)[] }[];
}

export interface ReportColumn {
  name: string;
  label: string;
  unit: 'text' | 'node' | 'statement' | 'number' | 'seconds' | 'percent' | 'time';
  is_sum: boolean;
}

export interface ReportTable extends ReportSource {
  note: string;
  columns: ReportColumn[];
  rows: AnyRow[];
  is_truncated: boolean;
}
