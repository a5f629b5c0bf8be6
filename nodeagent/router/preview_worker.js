// The service worker of a preview with several domains. Browsers send no cookies with a page's requests to
// another origin unless the page asks for it, so this adds the login to those for the preview's other domains.

/** @type {string[]} a wildcard begins with a dot */
const hosts = location.search.slice(1).split(",");

/** @type {Map<string, Promise<unknown>>} the hosts that this worker has passed the session on to */
const extended = new Map();

/** @param {URL} url */
const isOtherDomain = (url) => url.origin !== location.origin && url.protocol === location.protocol && url.port === location.port &&
  (hosts.includes(url.hostname) || hosts.includes(url.hostname.replace(/^[^.]*/, "")));

/** @param {Request} request @param {string} host */
async function withLogin(request, host) {
  if (!extended.has(host)) { // the login page cannot reach a wildcard's hosts
    const login = fetch(`/.gitswarm/login?via=${host}&to=${location.pathname}`, { mode: "no-cors", credentials: "include" });
    extended.set(host, login.catch(() => extended.delete(host)));
  }
  await extended.get(host);
  // The proxy tells the preview's own images and scripts by their Referer, which a page may have turned off.
  return fetch(request, { credentials: "include", referrer: `${location.origin}/`, referrerPolicy: "origin" });
}

addEventListener("install", () => skipWaiting());
addEventListener("fetch", (event) => {
  const url = new URL(event.request.url);
  if (isOtherDomain(url) && !url.pathname.startsWith("/.gitswarm/")) event.respondWith(withLogin(event.request, url.hostname));
});
