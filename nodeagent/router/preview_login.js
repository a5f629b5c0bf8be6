// Runs in the pages of a preview's login. It handles no credential: the reverse proxy passes tickets in
// redirects, which scripts cannot read.
const loginPath = "/.gitswarm/login";
const workerPath = "/.gitswarm/worker.js";
const timeout = 3000; // milliseconds

/** @param {string} url @returns {Promise<boolean>} whether a server has responded */
const request = (url) => fetch(url, { mode: "no-cors", credentials: "include", signal: AbortSignal.timeout(timeout) }).then(() => true, () => false);

/** @param {string} host @returns {string} its origin, with this page's scheme and port */
const originOf = (host) => `${location.protocol}//${host}${location.port && `:${location.port}`}`;

/**
 * Looks for a session at other hosts, and otherwise ends at the login. A host without a DNS record or
 * certificate would end the tour, so each is probed first.
 * @param {string[]} hosts
 */
async function search(hosts) {
  if (new URL(document.URL).password) hosts = []; // a tour would lose it
  const reachable = await Promise.all(hosts.map((host) => request(originOf(host) + workerPath)));
  const via = hosts.filter((_, i) => reachable[i]);
  const query = new URLSearchParams({ to: location.pathname + location.search });
  if (via.length > 0) query.set("via", [...via, location.hostname].join());
  location.replace(`${loginPath}?${query}${location.hash}`);
}

/**
 * Installs preview_worker.js, unless the application has its own service worker.
 * @param {string[]} hosts
 */
async function installWorker(hosts) {
  const current = (await navigator.serviceWorker.getRegistration("/"))?.active;
  if (current && new URL(current.scriptURL).pathname !== workerPath) return;
  const registration = await navigator.serviceWorker.register(`${location.origin}${workerPath}?${hosts.join()}`, { scope: `${location.origin}/` });
  const worker = registration.installing ?? registration.waiting ?? registration.active;
  await new Promise((resolve) => {
    worker.onstatechange = () => worker.state === "activated" && resolve();
    worker.onstatechange();
    setTimeout(resolve, timeout);
  });
}

/**
 * Passes the session on to other hosts, and then loads the application without a password in its URL.
 * @param {string[]} hosts a wildcard begins with a dot
 * @param {string} done
 */
async function extend(hosts, done) {
  const installed = installWorker(hosts).catch(() => {}); // needs HTTPS with a trusted certificate
  const reached = await Promise.all(hosts.map((host) => host[0] === "." || request(`${location.origin}${loginPath}?via=${host}&to=${workerPath}`)));
  if (reached.every(Boolean)) document.cookie = done;
  await installed;
  if (new URL(document.URL).password) location.replace(location.origin + location.pathname + location.search + location.hash);
  else location.reload();
}

/** @param {{search?: string[], extend?: string[], done?: string}} task */
const run = (task) => (task.search ? search(task.search) : extend(task.extend, task.done));
