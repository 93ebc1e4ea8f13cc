// Logs the method, path, status, time and trace of each response at `debug`. Never logs query strings and headers, because
// they may contain secrets.
import type { FastifyRequest } from 'fastify';
import fp from 'fastify-plugin';

/** Returns the caller's trace (https://www.w3.org/TR/trace-context) with the names that OpenTelemetry uses in logs. */
export function traceOf({ headers }: FastifyRequest): { trace_id?: string; span_id?: string } {
  const [, traceId, spanId] = /^[0-9a-f]{2}-([0-9a-f]{32})-([0-9a-f]{16})-/.exec(String(headers['traceparent'])) ?? [];
  return traceId === undefined || spanId === undefined ? {} : { trace_id: traceId, span_id: spanId };
}

export default fp(
  async (app) => {
    if (app.log.level !== 'debug' && app.log.level !== 'trace') return;
    app.addHook('onResponse', (request, { statusCode: status, elapsedTime }, done) => {
      const path = request.originalUrl.split('?', 1)[0];
      const fields = { method: request.method, path, status, ms: Math.round(elapsedTime), ...traceOf(request) };
      request.log.debug(fields, 'answered');
      done();
    });
  },
  { name: 'request-log' },
);
