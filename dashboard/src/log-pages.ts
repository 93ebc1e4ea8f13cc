import { isPaxmeshError } from '@paxmesh/client/errors.js';
import type { InstancePage } from '#schemas/instance.js';
import { getValues, inGroup } from './server.js';

/** If `from` was trimmed, lost, or skipped by a restore, the page is empty and says where the log continues. */
export async function pageOf(query: string, group?: string): Promise<Pick<InstancePage, 'items' | 'next'>> {
  try {
    return await getValues<InstancePage>(inGroup(`/instances?${query}`, group));
  } catch (error) {
    if (isPaxmeshError(error, 'instance-lost')) return { items: [], next: Number(error.details['next']) };
    if (!isPaxmeshError(error, 'instance-trimmed')) throw error;
    return { items: [], next: Number(error.details['firstKept']) };
  }
}
