import assert from 'node:assert/strict';
import { test } from 'node:test';
import { describeEffect } from '../../src/lib/effects';

const values = { before_value: 1, after_value: 1 };

test('an effect on time is relative, and one on failures is in percentage points', () => {
  assert.deepEqual(describeEffect({ ...values, measure: 'time', effect: -0.2, low: -0.315, high: 0.05 }), {
    size: '−20%',
    interval: '−31.5 to +5%',
  });
  assert.deepEqual(describeEffect({ ...values, measure: 'failures', effect: 0.001, low: 0.00002, high: 0.002 }), {
    size: '+0.1 percentage points',
    interval: '+0.002 to +0.2 percentage points',
  });
});

test('an effect without an interval has no figures', () => {
  assert.equal(describeEffect({ ...values, measure: 'time', effect: null, low: null, high: null }), undefined);
});
