import type { Components } from '../../src/engine/group/create-components.js';
import type { Group } from '../../src/engine/group/group.js';

/** Returns all components of a group, which the product only reaches through the group. */
export function componentsOf(group: Group): Components {
  return (group as unknown as { readonly components: Components }).components;
}
