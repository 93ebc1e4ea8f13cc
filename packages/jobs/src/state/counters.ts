import { Counters, RowFormat, type Tables } from 'paxmesh/feature';

interface JobNumbers {
  /** The last sequence number. These numbers order both the jobs in a queue and the events. */
  readonly place: number;
  /** Number of the last added job. */
  readonly job: number;
  /** Number of the last family of jobs. */
  readonly family: number;
  /** Time of the last event, by the app's clock. */
  readonly eventMs: number;
}

export const COUNTERS_FORMAT = new RowFormat<JobNumbers>({ place: null, job: null, family: null, eventMs: null });

/** Has its own `place`, so that a command changes only one row of counters. */
export class JobCounters extends Counters<JobNumbers> {
  constructor(tables: Tables) {
    super(tables, { kind: 'counters', format: COUNTERS_FORMAT, blank: { place: 0, job: 0, family: 0, eventMs: 0 } });
  }
}
