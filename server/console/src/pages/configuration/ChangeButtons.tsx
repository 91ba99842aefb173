// Pauses, resumes, cancels or rolls back a change.

import { query, type Answer } from '../../api/query';
import { ChangeButton } from '../../components/Confirm';
import { Notice, Warnings } from '../../components/messages';
import { Result } from '../../components/Panel';
import { isUndone } from '../../sql/changes';
import { integer, sql } from '../../sql/template';
import { setParams } from '../../state/route';
import { useQuery } from '../../state/useQuery';
import { Preview, type PlannedSetting } from './Preview';

/** The states that can be resumed without force. */
const RESUME_EFFECTS: Record<string, string> = {
  canary: 'The nodes that are waiting for the canaries apply the change.',
  experiment: 'The experiment ends, and the guard rolls the change out to the other nodes in stages.',
  held: 'The nodes apply and enforce the values of the restored backup.',
  paused: 'The guard goes on with your privileges, once it has evidence.',
};

function RollbackPreview({ id }: { id: string }) {
  const preview = useQuery<PlannedSetting>(sql`ROLLBACK CHANGE ${integer(id)} DRY RUN`, { once: true });
  return (
    <>
      <Result query={preview} empty="No node has a value to restore.">
        {(rows) => <Preview rows={rows} />}
      </Result>
      <Warnings warnings={preview.answer?.warnings ?? []} />
    </>
  );
}

/** Reads where a change stands, so that a confirmation cannot release a stage that the user has not seen. */
function watchStage(id: string, shownState: string): () => Promise<string | undefined> {
  const { text } = sql`SELECT COALESCE(r.state, c.state) AS state, r.stage FROM config_changes c
LEFT JOIN inspection.rollouts r ON r.change_id = c.id WHERE c.id = ${integer(id)}`;
  const read = async () => (await query<{ state: string; stage: string | null }>(text)).rows[0];
  const seen = read().catch(() => undefined);
  return async () => {
    const before = await seen;
    if (!before) return `The state of change ${id} could not be read. Close this dialog and try again.`;
    const now = await read();
    return now?.state === shownState && now.stage === before.stage
      ? undefined
      : `Change ${id} has moved on. Close this dialog and review it.`;
  };
}

interface Props {
  id: string;
  /** That of the change's rollback or rollout, if it has one. */
  state: string;
  /** Whether some nodes have no outcome. */
  isOpen?: boolean;
  /** The change that this one rolls back. */
  rollbackOf?: string | null;
}

export function ChangeButtons({ id, state, isOpen, rollbackOf }: Props) {
  const isAdvancing = ['applying', 'baking'].includes(state);
  const isHeld = ['paused', 'untested'].includes(state) || (state === 'failed' && isOpen === true);
  const pause = () => ({
    title: `Pause change ${id}?`,
    body: 'No further stage starts. The guard can still roll the change back.',
    statement: sql`PAUSE CHANGE ${integer(id)}`.text,
    verb: 'Pause',
    done: `Change ${id} was paused.`,
  });
  const force = () => ({
    title: `Force change ${id}?`,
    body: 'The change goes on, although its current stage has not passed.',
    statement: sql`RESUME CHANGE ${integer(id)} FORCE`.text,
    verb: 'Force',
    findConflict: watchStage(id, state),
    isDestructive: true,
    done: `Change ${id} was forced.`,
  });
  const resume = () => ({
    title: `Resume change ${id}?`,
    body: RESUME_EFFECTS[state],
    statement: sql`RESUME CHANGE ${integer(id)}`.text,
    verb: 'Resume',
    findConflict: watchStage(id, state),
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
    body: (
      <>
        {rollbackOf && (
          <Notice tone="warning">This undoes a rollback: the nodes get the value of change {rollbackOf} again.</Notice>
        )}
        <RollbackPreview id={id} />
      </>
    ),
    statement: sql`ROLLBACK CHANGE ${integer(id)}`.text,
    verb: 'Roll back',
    isDestructive: true,
    done: `The rollback of change ${id} was started.`,
    onDone: (answer: Answer) => setParams({ change: String(answer.rows[0]?.change_id ?? '') }),
  });
  return (
    <span class="buttons">
      {isAdvancing && (
        <ChangeButton privilege="CONFIG" confirmation={pause}>
          Pause
        </ChangeButton>
      )}
      {state in RESUME_EFFECTS && (
        <ChangeButton privilege="CONFIG" class="small primary" confirmation={resume}>
          Resume
        </ChangeButton>
      )}
      {isHeld && (
        <ChangeButton privilege="CONFIG" confirmation={force}>
          Force
        </ChangeButton>
      )}
      {(isAdvancing || isHeld || ['canary', 'experiment', 'held', 'running'].includes(state)) && (
        <ChangeButton privilege="CONFIG" confirmation={cancel}>
          Stop
        </ChangeButton>
      )}
      {!isUndone(state) && (
        <ChangeButton privilege="CONFIG" confirmation={rollBack}>
          {rollbackOf ? 'Undo rollback' : 'Roll back'}
        </ChangeButton>
      )}
    </span>
  );
}
