// Requests to the serving replica, with limits on time and size.

const RESPONSE_MIB_MAX = 32;

/** How long after the server's own deadline the browser gives up. */
const GRACE_MS = 2000;

/** An error or a warning. docs/reference/CODES.md lists the codes. */
export interface Diagnostic {
  code: string;
  message: string;
  hint?: string;
  node?: string;
  table?: string;
}

/** A failed request. `status` is 0 if no complete response arrived, and `code` is the MySQL error number or 0. */
export class ApiError extends Error {
  constructor(
    message: string,
    readonly status = 0,
    readonly code = 0,
    readonly diagnostic?: Diagnostic,
  ) {
    super(message);
  }

  static from(error: unknown): ApiError {
    return error instanceof ApiError ? error : new ApiError(error instanceof Error ? error.message : String(error));
  }
}

/** Emits `unauthorized` when the server rejects the session. */
export const httpEvents = new EventTarget();

export interface RequestOptions {
  body?: object;
  headers?: Record<string, string>;
  timeoutMs: number;
  signal?: AbortSignal;
}

/** Returns the body of a successful response, or throws an {@link ApiError}. */
export async function request(method: string, path: string, options: RequestOptions): Promise<string> {
  const timeout = AbortSignal.timeout(options.timeoutMs + GRACE_MS);
  let response: Response | undefined;
  let text: string;
  try {
    // The path is relative, because a reverse proxy can serve the console below a prefix.
    response = await fetch(`.${path}`, {
      method,
      headers: { 'Unum-Console': '1', ...(options.body && { 'Content-Type': 'application/json' }), ...options.headers },
      body: options.body && JSON.stringify(options.body),
      signal: AbortSignal.any(options.signal ? [timeout, options.signal] : [timeout]),
    });
    text = await readBody(response);
  } catch (error) {
    if (error instanceof ApiError) throw error;
    if (options.signal?.aborted) throw new ApiError('The request was cancelled.');
    if (timeout.aborted) throw new ApiError('The replica did not respond in time.');
    throw new ApiError(
      response
        ? 'The response ended early: the query failed or the connection was lost.'
        : 'The replica is unreachable.',
    );
  }
  if (response.ok) return text;
  if (response.status === 401 && path !== '/v1/session') httpEvents.dispatchEvent(new Event('unauthorized'));
  throw problem(response, text);
}

async function readBody(response: Response): Promise<string> {
  if (!response.body) return '';
  const reader = response.body.getReader();
  const decoder = new TextDecoder();
  let text = '';
  let bytes = 0;
  for (let chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
    bytes += chunk.value.length;
    if (bytes > RESPONSE_MIB_MAX * 1024 * 1024) {
      await reader.cancel();
      const message = `The result exceeds the console's limit of ${RESPONSE_MIB_MAX} MiB. Add a LIMIT, or use unum sql.`;
      throw new ApiError(message, response.status);
    }
    text += decoder.decode(chunk.value, { stream: true });
  }
  return text + decoder.decode();
}

/** Reads a problem document. A proxy in front of the replica may send anything else. */
function problem(response: Response, text: string): ApiError {
  if (response.headers.get('Content-Type')?.includes('problem+json')) {
    const { detail, code, diagnostic } = JSON.parse(text) as { detail: string; code?: number; diagnostic?: Diagnostic };
    return new ApiError(detail, response.status, code, diagnostic);
  }
  return new ApiError(`The server responded with HTTP status ${response.status}.`, response.status);
}
