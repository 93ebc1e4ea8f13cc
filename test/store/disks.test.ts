import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { FileDisk } from '../../src/store/segments/file-disk.js';
import { MemoryDisk } from '../../src/store/segments/memory-disk.js';
import { scratchDirectory } from '../scratch.js';
import { LossyDisk } from '../world/lossy-disk.js';
import { diskSuite } from './disk-suite.js';

const root = scratchDirectory();

diskSuite('files', async () => {
  const directory = mkdtempSync(join(root, 'a-'));
  return { disk: new FileDisk(directory), deleteFile: (path) => rmSync(join(directory, path)) };
});

diskSuite('memory', async () => {
  const disk = new MemoryDisk();
  return { disk, deleteFile: (path) => void disk.files.delete(path) };
});

diskSuite('simulated', async () => {
  const disk = new LossyDisk(() => 0);
  return { disk, deleteFile: (path) => disk.remove(path) };
});
