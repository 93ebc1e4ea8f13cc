/** Tests of BullMQ that can fail on Paxmesh, and why. */
export const DIFFERENCES: Readonly<Record<string, string>> = {
  'Job Scheduler > when job schedulers are upserted in quick succession > when generated job is in paused state > should upsert scheduler by removing paused job':
    'replacing a scheduler also replaces its waiting job while the queue is paused, which Redis keeps',
  'workers > Concurrency process > when changing concurrency > when increasing value > should process job respecting the current concurrency set':
    'counts on jobs that end at different times, but a node answers several workers together',
  'Concurrency > when global dynamic limit is used > when max limiter is greater than 1 > should run max concurrency for jobs added first processed':
    'has a limit of 4 seconds',
  'Job > .remove > removes 4000 jobs in time range of 4000ms': 'has a limit of 4 seconds',
  'Rate Limiter > when setting rate limit globally > when rate limit is removed > should execute jobs without rate limit':
    'expects ten jobs within 150 ms',
  'Rate Limiter > when there are more added jobs than max limiter > processes jobs as max limiter from the beginning':
    'has a limit of 5 seconds',
  'Delayed jobs > should process delayed jobs with several workers respecting delay': 'measures delays',
  'queues > .retryJobs > when completed state is provided > retries all completed jobs':
    'expects four steps before a job of 25 ms ends',
  'stalled jobs > process stalled jobs when starting a queue': 'listens for jobs that may be done already',
  'stalled jobs > jobs not stalled while lock is extended': 'has locks of 100 ms',
  'Job Cancellation - Advanced Scenarios > Cancellation with Retries > should handle cancellation on last retry attempt':
    'listens after 100 ms for three failures',
  'Sandboxed process using child processes > sandboxed process > when child process a job and its killed with SIGKILL while processing > should fail with an unexpected error':
    'expects a process to start within 250 ms',
  'Sandboxed process using worker threads > sandboxed process > when child process a job and its killed with SIGKILL while processing > should fail with an unexpected error':
    'expects a thread to start within 250 ms',
};
