// Control API client. URLs are relative because the UI can be served under any path prefix.

// APIError is a failed request, with a suggested remedy. Status 0 means a network error.
export class APIError extends Error {
  constructor(status, problem) {
    super(problem.detail || `request failed with status ${status}`);
    this.status = status;
    this.remedy = problem.remedy ?? (status === 404 && !problem.detail ? "the cluster may be older than this UI; run `gitswarm cluster upgrade`" : undefined);
  }
}

async function send(path, options) {
  let response;
  try {
    response = await fetch(path, options);
  } catch (error) {
    if (error.name === "AbortError") throw error;
    throw new APIError(0, { detail: "cannot reach the cluster", remedy: "retrying automatically" });
  }
  if (!response.ok) throw new APIError(response.status, await response.json().catch(() => ({})));
  return response;
}

export const withQuery = (path, query = {}) => {
  const params = Object.entries(query).filter(([, value]) => value !== undefined && value !== "");
  return params.length ? `${path}?${new URLSearchParams(params)}` : path;
};

export const getJSON = async (path, query, signal) => (await send(withQuery(path, query), { signal })).json();

// mutate sends a state-changing request with the CSRF header, which other sites cannot set.
export async function mutate(method, path, body) {
  const response = await send(path, {
    method,
    headers: { "Gitswarm-Page": "1", ...(body && { "Content-Type": "application/json" }) },
    body: body && JSON.stringify(body),
  });
  return response.status === 204 ? null : response.json();
}

// streamLines yields batches of parsed lines from a streaming JSON response until the stream ends, the
// connection drops or signal aborts.
export async function* streamLines(path, query, signal) {
  const response = await send(withQuery(path, query), { signal });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ;) {
    const { value, done } = await reader.read().catch(() => ({ done: true }));
    if (done) return;
    const complete = (rest + value).split("\n");
    rest = complete.pop();
    const parsed = complete.filter(Boolean).map((line) => JSON.parse(line));
    const { error } = parsed.at(-1) ?? {};
    yield error ? parsed.slice(0, -1) : parsed;
    if (error) throw new APIError(502, error);
  }
}
