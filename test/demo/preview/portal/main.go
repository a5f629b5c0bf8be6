// Command portal is the application of the preview demo. Its page calls an API on a second domain, which
// echoes each request, as an application that collects credentials would.
package main

import (
	"fmt"
	"log"
	"net/http"
	"strings"

	"github.com/coder/websocket"
)

// page is written as for production, with no regard for a preview's login. Its last call looks for a ticket.
const page = `<!doctype html><title>Portal</title><h1>Portal</h1><pre id="out"></pre><script type="module">
const api = location.hostname.replace("portal.example.org", "api.example.net");
const headers = { Authorization: "Bearer token-of-the-page" };
const socket = () => new Promise((resolve, reject) => {
  Object.assign(new WebSocket("wss://" + api + "/socket"), { onmessage: (event) => resolve(event.data), onerror: reject });
});
const text = async (response) => (await response).text();
const calls = {
  "same origin": () => text(fetch("/echo", { headers })),
  "second domain": () => text(fetch("https://" + api + "/echo", { method: "PUT", headers, body: "an order" })),
  "with credentials": () => text(fetch("https://" + api + "/echo", { headers, credentials: "include" })),
  "WebSocket": socket,
  "the login's redirects end at": async () => (await fetch("/.gitswarm/login?via=" + location.hostname)).url,
};
out.append("the page sees: ", document.URL, " ", document.referrer, " ", document.cookie, "\n");
for (const [name, call] of Object.entries(calls)) out.append(name, ": ", await call().catch((error) => "failed: " + error), "\n");
out.append("all calls are done");
</script>`

func main() {
	log.Fatal(http.ListenAndServe(":8080", http.HandlerFunc(serve))) //nolint:gosec // only the demo connects
}

func serve(w http.ResponseWriter, r *http.Request) {
	var echo strings.Builder
	fmt.Fprintf(&echo, "echo of %s %s%s, authorized by %q", r.Method, r.Host, r.RequestURI, r.Header.Get("Authorization"))
	log.Print(echo.String(), " ", r.Header)

	switch r.URL.Path {
	case "/echo":
		w.Header().Set("Access-Control-Allow-Origin", "*")
		fmt.Fprint(w, echo.String())
	case "/socket":
		if conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{OriginPatterns: []string{"*"}}); err == nil {
			_ = conn.Write(r.Context(), websocket.MessageText, []byte(echo.String())) // the page reports a failure
			_ = conn.Close(websocket.StatusNormalClosure, "")
		}
	default:
		fmt.Fprint(w, page)
	}
}
