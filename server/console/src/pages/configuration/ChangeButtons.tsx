// Resumes, cancels or rolls back a change.

import type { Answer } from '../../api/query';
import { ChangeButton } from '../../components/Confirm';
import { Result } from '../../components/Panel';
import { integer, sql } from '../../sql/template';
import { setParams } from '../../state/route';
import { useQuery } from '../../state/useQuery';
import { Preview, type PlannedSetting } from './Preview';

function RollbackPreview({ id }: { id: string }) {
  const query = useQuery<PlannedSetting>(sql`ROLLBACK CHANGE ${integer(id)} DRY RUN`, { once: true });
  return (
    <Result query={query} empty="There is nothing to restore.">
      {(rows) => <Preview rows={rows} />}
    </Result>
  );
}

export function ChangeButtons({ id, state }: { id: string; state: string }) {
  const resume = () => ({
    title: `Resume change ${id}?`,
    body: 'The nodes that are waiting for the canaries apply the change.',
    statement: sql`RESUME CHANGE ${integer(id)}`.text,
    verb: 'Resume',
    done: `Change ${id} was resumed.`,
  });
  const cancel = () => ({
    title: `Stop change ${id}?`,
    body: 'The unfinished part is cancelled. Nodes that have applied the change keep the new value.',
    statement: sql`CANCEL CHANGE ${integer(id)}`.text,
    verb: 'Stop change',
    isDestructive: true,
    done: `Change ${id} was cancelled.`,
  });
  const rollBack = () => ({
    title: `Roll back change ${id}?`,
    body: <RollbackPreview id={id} />,
    statement: sql`ROLLBACK CHANGE ${integer(id)}`.text,
    verb: 'Roll back',
    isDestructive: true,
    done: `The rollback of change ${id} was started.`,
    onDone: (answer: Answer) => setParams({ change: String(answer.rows[0]?.change_id ?? '') }),
  });
  return (
    <span class="buttons">
      {state === 'canary' && (
        <ChangeButton privilege="CONFIG" class="small primary" confirmation={resume}>
          Resume
        </ChangeButton>
      )}
      {['canary', 'running'].includes(state) && (
        <ChangeButton privilege="CONFIG" confirmation={cancel}>
          Stop
        </ChangeButton>
      )}
      <ChangeButton privilege="CONFIG" confirmation={rollBack}>
        Roll back
      </ChangeButton>
    </span>
  );
}
