// Instances as a person sees them in a terminal.
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { instanceLine, itemsIn } from '../../src/cli/instance-line.js';

const instance = (...values: readonly string[]): string =>
  `{"instanceId":7,"checksum":"0","values":[${values.join(',')}]}`;
const value = (encoding: string, text: string, more = ''): string =>
  `{"index":0,"machine":"log","encoding":"${encoding}","value":${text}${more}}`;

describe('the line of an instance', () => {
  it('shows each value as it appears in the log', () => {
    const json = '{"__proto__":1, "n":12345678901234567890,"e":1e400}';
    const line = instanceLine(instance(value('json', json), value('utf8', '"a\\nb"'), value('base64', '"AP8="')));
    assert.equal(line, `7  log ${json}  |  log "a\\nb"  |  log base64:AP8=`);
  });

  it('is one line, and cuts long values', () => {
    assert.equal(instanceLine(instance(value('json', '[1,\r\n 2]'))), '7  log [1,  2]');
    const cut = instanceLine(instance(value('utf8', `"${'é'.repeat(5000)}"`)));
    assert.equal(cut, `7  log "${'é'.repeat(199)}…`);
  });

  it('shows a value that is nested as deeply as the server allows', () => {
    const deep = `${'['.repeat(500)}${']'.repeat(500)}`;
    assert.equal(instanceLine(instance(value('json', deep))), `7  log ${'['.repeat(200)}…`);
  });

  it('shows the mark of a deleted stream as a deletion', () => {
    const values = ['"revision":1', '"revision":2,"deleted":true'].map((more) =>
      value('json', 'null', `,"stream":"s",${more}`),
    );
    assert.equal(instanceLine(instance(...values)), '7  s@1 null  |  s@2 deleted');
  });

  it('says what was not applied', () => {
    const line = instanceLine(instance(value('json', '1', ',"applied":false,"reason":"duplicate"')));
    assert.equal(line, '7  log 1 (not applied: duplicate)');
  });

  it('is printed for each item of a page', () => {
    const page = `{"items":[${instance(value('json', '1'))},${instance(value('json', '"]}"'))}],"next":2}`;
    assert.deepEqual(itemsIn(page).map(instanceLine), ['7  log 1', '7  log "]}"']);
    assert.deepEqual(itemsIn('{"items":[],"next":0}'), []);
  });
});
