/** The errors that all backends of BullMQ share. The package does not export them officially yet. */
declare module 'bullmq/dist/cjs/classes/finished-errors.js' {
  export function finishedErrors(refused: {
    readonly code: number;
    readonly command: string;
    readonly jobId?: string | undefined;
    readonly parentKey?: string | undefined;
    readonly state?: string | undefined;
  }): Error;
}
