import type { ComponentChildren } from 'preact';
import { mayWrite } from '../cluster.js';
import { count, duration } from '../format.js';
import { Gauge } from '../gauge.js';
import { LongText } from '../long-text.js';
import { group, inGroup, parseExactly, request } from '../server.js';
import { Confirm, type Task } from '../task.js';
import { errorOf, type OpenJob, promote } from './stored-jobs.js';

interface JobDetailProps extends OpenJob {
  readonly queue: string;
  /** The job was deleted while it was open. */
  readonly isGone: boolean;
  readonly task: Task;
  readonly refresh: () => Promise<unknown>;
}

const STATES: Readonly<Record<OpenJob['state'], string>> = {
  failed: 'failed for good',
  waiting: 'waiting for a worker',
  active: 'being done',
  delayed: 'delayed',
  'waiting-children': 'waiting for its children',
  completed: 'done',
};

export function JobDetail({ queue, job, state, logs, isGone, task, refresh }: JobDetailProps) {
  const { data, opts, progress, attemptsMade, returnvalue } = job;
  const error = errorOf(job);
  const details = {
    State: isGone ? 'gone: done and not kept, or deleted' : STATES[state],
    Attempts: `${count(attemptsMade)} of ${count(Math.max(1, opts.attempts ?? 1))}`,
    ...(state === 'active' && job.processedBy !== undefined && { Worker: job.processedBy }),
    ...(job.dueAt !== undefined && { Due: timeOf(job.dueAt) }),
    Added: timeOf(job.timestamp),
    ...(job.processedOn !== undefined && { 'Last attempt': timeOf(job.processedOn) }),
    ...(job.finishedOn !== undefined &&
      job.processedOn !== undefined && { Took: duration(job.finishedOn - job.processedOn) }),
    ...(opts.orderingKey !== undefined && { 'Ordering key': opts.orderingKey }),
    ...(job.repeatJobKey !== undefined && { Scheduler: job.repeatJobKey }),
  };
  return (
    <>
      <dl>
        {Object.entries(details).flatMap(([term, text]) => [
          <dt key={term}>{term}</dt>,
          <dd key={`${term} is`}>{text}</dd>,
        ])}
      </dl>
      {mayWrite.value && !isGone && <Actions queue={queue} job={job} state={state} task={task} refresh={refresh} />}
      {error !== null && (
        <Part title={state === 'failed' ? 'Error' : 'Error of the last attempt that failed'}>
          <pre class="error">{error}</pre>
        </Part>
      )}
      <Part title="Data">
        <LongText text={pretty(data)} />
      </Part>
      {progress !== 0 && progress !== undefined && (
        <Part title="Progress">
          {typeof progress === 'number' ? (
            <div class="row">
              <Gauge share={progress / 100} /> {count(progress)} %
            </div>
          ) : (
            <LongText text={JSON.stringify(progress, null, 2)} />
          )}
        </Part>
      )}
      {returnvalue !== undefined && returnvalue !== 'null' && (
        <Part title="Result">
          <LongText text={pretty(returnvalue)} />
        </Part>
      )}
      {logs.length > 0 && (
        <Part title="Log">
          <LongText text={logs.join('\n')} />
        </Part>
      )}
    </>
  );
}

function Part({ title, children }: { readonly title: string; readonly children: ComponentChildren }) {
  return (
    <section aria-label={title}>
      <h3>{title}</h3>
      {children}
    </section>
  );
}

type ActionsProps = Pick<JobDetailProps, 'queue' | 'job' | 'state' | 'task' | 'refresh'>;

function Actions({ queue, job: { id, repeatJobKey }, state, task, refresh }: ActionsProps) {
  const isDisabled = task.isRunning.value;
  const run = (done: string, work: () => Promise<unknown>) =>
    task.run(async () => {
      await work();
      await refresh();
      return done;
    });
  const retry = () =>
    run('The job will be tried again.', () =>
      request(inGroup('/jobs/retry'), { method: 'POST', body: { queue, ids: [id] } }),
    );
  const start = () =>
    run('The next free worker does it.', async () => {
      if (!(await promote({ group: group.value, name: queue }, id))) throw new Error('the job is no longer delayed');
    });
  const remove = () =>
    run('The job is deleted.', () =>
      request(inGroup(`/jobs?${new URLSearchParams({ queue, id })}`), { method: 'DELETE' }),
    );
  return (
    <div class="row">
      {state === 'failed' && (
        <button type="button" class="primary" disabled={isDisabled} onClick={retry}>
          Try again
        </button>
      )}
      {state === 'delayed' && (
        <button type="button" class="primary" disabled={isDisabled} onClick={start}>
          Run now
        </button>
      )}
      {/* Without its next job, a scheduler would stop. */}
      {(repeatJobKey === undefined || state !== 'delayed') && (
        <Confirm label="Delete" confirm="Delete this job" isDisabled={isDisabled} onConfirm={remove} />
      )}
    </div>
  );
}

const timeOf = (time: number): string => new Date(time).toLocaleString();

/** Returns JSON on several lines, and any other text as it is. */
function pretty(text: string): string {
  try {
    return JSON.stringify(parseExactly(text), null, 2);
  } catch {
    return text;
  }
}
