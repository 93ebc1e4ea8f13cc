/** Thrown if a store or a backup can't be converted. The message says why, and what to do. */
export class NotConvertible extends Error {}
