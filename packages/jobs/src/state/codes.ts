// The values that the machine and BullMQ's adapter agree on. BullMQ's interface fixes most of them, so several are the same.

export const DONE = 0;
/** The command has done a portion of its work, and must be sent again. */
export const UNFINISHED = 1;
/** The command has changed nothing, which isn't an error. */
export const NOTHING_TO_DO = 1;

/** Maximum number of jobs that a command moves or removes. */
export const PORTION = 1000;

/** In place of a worker's token: the command neither takes a lock nor checks one. */
export const NO_LOCK = '0';

/** The answers of commands that remove one thing. */
export const Removal = { Removed: 1, NotRemoved: 0 } as const;

/** The answers of `isFinished`. */
export const Ending = { NotYet: 0, Completed: 1, Failed: 2 } as const;

/** In place of the time that a rate limit still lasts. */
export const NO_RATE_LIMIT = -2;

/** Why a command had no effect. */
export const Refusal = {
  JobNotExist: -1,
  JobLockNotExist: -2,
  JobNotInState: -3,
  JobPendingChildren: -4,
  ParentJobNotExist: -5,
  JobLockMismatch: -6,
  ParentJobCannotBeReplaced: -7,
  JobBelongsToJobScheduler: -8,
  JobHasFailedChildren: -9,
  SchedulerJobIdCollision: -10,
  SchedulerJobSlotsBusy: -11,
} as const;

/** Why `obliterate` had no effect. */
export const ObliterateRefusal = { NotPaused: -1, HasActiveJobs: -2 } as const;

/** The first of the requested rows. `total` is the size of the whole list. */
export interface Part<Row> {
  readonly total: number;
  readonly rows: readonly Row[];
}
