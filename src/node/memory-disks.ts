import type { Disk } from '../store/segments/disk.js';
import { MemoryDisk, MemoryFiles } from '../store/segments/memory-disk.js';

/** Returns a function that creates the disk for each start of a node. They all have the same files, in memory. */
export function memoryDisks(): () => Disk {
  const files = new MemoryFiles();
  return () => new MemoryDisk(files);
}
