// Control API client. URLs are relative because the UI can be served under any path prefix.
// A request is typed by its path, which must therefore be a literal or a template (see requests.d.ts).

// APIError is a failed request, with a suggested remedy. Status 0 means a network error.
export class APIError extends Error {
  /** @param {number} status @param {{ detail?: string, remedy?: string, approval?: API.PlanDescription }} problem */
  constructor(status, problem) {
    super(problem.detail || `request failed with status ${status}`);
    this.status = status;
    this.approval = problem.approval;
    this.remedy = problem.remedy ?? (status === 404 && !problem.detail ? "the cluster may be older than this UI; run `gitswarm cluster upgrade`" : undefined);
  }
}

/** @param {string} path @param {RequestInit} options */
async function send(path, options) {
  let response;
  try {
    response = await fetch(path, options);
  } catch (error) {
    if (options.signal?.aborted) throw error;
    throw new APIError(0, { detail: "cannot reach the cluster", remedy: "retrying automatically" });
  }
  if (!response.ok) throw new APIError(response.status, await response.json().catch(() => ({})));
  return response;
}

/** @param {string} path @param {object} [query] */
export const withQuery = (path, query = {}) => {
  const params = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  return params.length ? `${path}?${new URLSearchParams(params)}` : path;
};

/**
 * @template {string} P
 * @param {API.PathOf<"GET", P>} path @param {API.QueryOf<"GET", P>} [query] @param {AbortSignal} [signal]
 * @returns {Promise<API.ResponseOf<"GET", P>>}
 */
export const getJSON = async (path, query, signal) => (await send(withQuery(path, query), { signal })).json();

/**
 * mutate sends a state-changing request with the CSRF header, which other sites cannot set.
 * @template {string} M @template {string} P
 * @param {M} method @param {API.PathOf<M, P>} path @param {API.BodyOf<M, P>} [body] @param {API.QueryOf<M, P>} [query]
 * @returns {Promise<API.ResponseOf<M, P>>}
 */
export async function mutate(method, path, body, query) {
  const response = await send(withQuery(path, query), {
    method,
    headers: { "Gitswarm-Page": "1", ...(body ? { "Content-Type": "application/json" } : {}) },
    body: body && JSON.stringify(body),
  });
  return JSON.parse(await response.text() || "null");
}

/**
 * streamLines yields batches of parsed lines from a streaming JSON response until the stream ends, the
 * connection drops or signal aborts.
 * @template {string} P
 * @param {API.PathOf<"GET", P>} path @param {API.QueryOf<"GET", P>} [query] @param {AbortSignal} [signal]
 * @returns {AsyncGenerator<API.ResponseOf<"GET", P>[]>}
 */
export async function* streamLines(path, query, signal) {
  const response = await send(withQuery(path, query), { signal });
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const chunk = await reader?.read().catch(() => {});
    if (!chunk || chunk.done) return;
    const complete = (rest + chunk.value).split("\n");
    rest = complete.pop() ?? "";
    const parsed = complete.filter(Boolean).map((line) => JSON.parse(line));
    const { error } = parsed.at(-1) ?? {};
    yield error ? parsed.slice(0, -1) : parsed;
    if (error) throw new APIError(502, error);
  }
}
