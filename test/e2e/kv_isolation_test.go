package e2e

import (
	"encoding/json"
	"strings"
	"testing"
)

// kvService is a Compose service with curl, on a network that all stacks share.
const kvService = `image: "REGISTRY/kv-clients:debian", networks: [shared], deploy: {update_config: {monitor: 0s}}`

const sharedNetwork = "networks: {shared: {external: true}}\n"

// kvWorld is one node whose stacks bank, rival and plain each have a service "app". Only plain has
// no access to the key-value store.
type kvWorld struct {
	*world
	files map[string]string
}

// request sends a request from a stack's container, and returns the status and the body, such as
// "200 true". It sends the path unchanged.
func (w kvWorld) request(stack, method, path, body string) string {
	output, _ := w.Run(w.t.Context(), "exec", stack+"/app", "--",
		"curl", "-sS", "--path-as-is", "-w", "\n%{http_code}", "-X", method, "--data-raw", body, "consul:8500/v1/"+path)
	output = strings.ReplaceAll(output, "\r", "")
	at := strings.LastIndexByte(output, '\n')
	return output[at+1:] + " " + output[:max(at, 0)]
}

// want sends a request whose response must begin with a text.
func (w kvWorld) want(response, stack, method, path, body string) {
	w.t.Helper()
	if got := w.request(stack, method, path, body); !strings.HasPrefix(got, response) {
		w.t.Errorf("%s %s %s from %s: got %q, want %q", method, path, body, stack, got, response)
	}
}

func (w kvWorld) createSession(stack, query string) string {
	w.t.Helper()
	response := w.request(stack, "PUT", "session/create"+query, "")
	var session struct{ ID string }
	if err := json.Unmarshal([]byte(strings.TrimPrefix(response, "200 ")), &session); err != nil {
		w.t.Fatalf("create a session from %s: %s", stack, response)
	}
	return session.ID
}

// TestKeyspacesAreIsolated follows the keys of stack bank until they are deleted with its volume.
func TestKeyspacesAreIsolated(t *testing.T) {
	w := kvWorld{world: begin(t, map[string]string{"gitswarm.yaml": "previews: {host: \"{name}.{host}\"}\nnetworks: [{name: shared}]\n"})}
	must(t, w.PushKVClients(t.Context()))
	w.files = map[string]string{
		"bank/compose.yaml":  "x-gitswarm: {kv: true}\nservices: {app: {" + kvService + ", volumes: [\"data:/data\"]}}\nvolumes: {data: {}}\n" + sharedNetwork,
		"rival/compose.yaml": "x-gitswarm: {kv: true}\nservices: {app: {" + kvService + "}}\n" + sharedNetwork,
		"plain/compose.yaml": "services: {app: {" + kvService + "}}\n" + sharedNetwork,
	}
	w.wait(w.push(w.files), 0)
	session := w.createSession("bank", "")
	w.want("200 true", "bank", "PUT", "kv/pin?acquire="+session, "1234")
	before := w.request("bank", "GET", "kv/?recurse", "")

	w.checkOtherStackIsDenied(session)
	w.checkEndpointIsPrivate()
	w.checkGrants(session)
	w.checkPreview()
	w.want(before, "bank", "GET", "kv/?recurse", "")
	w.want("200 ", "bank", "PUT", "session/renew/"+session, "")
	w.checkRemoval(session)
}

func (w kvWorld) checkOtherStackIsDenied(session string) {
	own := w.createSession("rival", "")
	for _, r := range [][3]string{
		{"GET", "kv/pin?"}, {"GET", "kv/pin?stale&"}, {"GET", "kv/?recurse&"}, {"GET", "kv/?keys&"}, {"GET", "kv/pin?index=1&wait=1s&"},
		{"PUT", "kv/pin?"}, {"DELETE", "kv/?recurse&"}, {"PUT", "kv/new?acquire=" + own + "&"}, {"PUT", "kv/pin?release=" + session + "&"},
		{"PUT", "txn?", `[{"KV": {"Verb": "get-tree"}}]`}, {"PUT", "txn?", `[{"KV": {"Verb": "delete-tree"}}]`},
		{"PUT", "session/create?"}, {"GET", "session/list?"}, {"GET", "session/info/" + session + "?"},
		{"PUT", "session/renew/" + session + "?"}, {"PUT", "session/destroy/" + session + "?"}, {"GET", "catalog/services?"},
	} {
		w.want("403 ", "rival", r[0], r[1]+"dc=bank", r[2])
	}
	w.want("403 ", "rival", "GET", "kv/pin?dc=rival/../bank", "")
	for _, key := range []string{"pin", "bank/pin", "../bank/pin", "%2e%2e%2fbank%2fpin", "/bank/pin", "?recurse"} {
		w.want("404 ", "rival", "GET", "kv/"+key, "")
	}
	w.want("500 invalid session", "rival", "PUT", "kv/pin?acquire="+session, "")
	w.want("404 ", "rival", "PUT", "session/renew/"+session, "")
	w.want("200 []", "rival", "GET", "session/info/"+session, "")

	// These succeed in rival's own keyspace. The caller checks that bank's has not changed.
	w.want("200 true", "rival", "PUT", "session/destroy/"+session, "")
	w.want("200 true", "rival", "PUT", "kv/pin?acquire="+own, "mine")
	w.want("200 true", "rival", "PUT", "kv/../bank/pin", "mine")
	w.want("200 true", "rival", "DELETE", "kv/?recurse", "")
}

func (w kvWorld) checkEndpointIsPrivate() {
	const refused = 7 // curl's exit code
	w.run(refused, "exec", "rival/app", "--", "curl", "-sS", "bank_app:8500/v1/kv/pin")
	address := strings.Fields(w.run(0, "exec", "bank/app", "--", "busybox", "hostname", "-i"))[0]
	w.run(refused, "exec", "rival/app", "--", "curl", "-sS", address+":8500/v1/kv/pin")
	w.run(refused, "exec", "plain/app", "--", "curl", "-sS", "127.0.0.1:8500/v1/kv/pin")
	if hosts := w.run(0, "exec", "plain/app", "--", "cat", "/etc/hosts"); strings.Contains(hosts, "consul") {
		w.t.Errorf("a stack without kv knows the name consul:\n%s", hosts)
	}
}

func (w kvWorld) checkGrants(session string) {
	w.run(0, "policy", "grant", "rival", "kv-read", "bank")
	w.want("200 1234", "rival", "GET", "kv/pin?raw&dc=bank", "")
	w.want("403 ", "bank", "GET", "kv/pin?dc=rival", "")
	for _, path := range []string{"kv/pin", "session/create", "session/renew/" + session, "session/destroy/" + session} {
		w.want("403 ", "rival", "PUT", path+"?dc=bank", "")
	}

	// With a limit of one watch, a second one is rejected once the first is waiting.
	w.run(0, "cluster", "set", "--kv-watches", "1")
	const watch = "kv/pin?dc=bank&index=999999999&wait="
	ended := make(chan string, 1)
	go func() {
		response := "429 "
		for strings.HasPrefix(response, "429 ") {
			response = w.request("rival", "GET", watch+"5m", "")
		}
		ended <- response
	}()
	w.until("the watch is waiting", func() bool { return strings.HasPrefix(w.request("rival", "GET", watch+"1ms", ""), "429 ") })
	w.run(0, "policy", "revoke", "rival", "kv-read", "bank")
	w.until("the watch ends", func() bool { return len(ended) > 0 })
	expect(w.t, "the watch", <-ended, "403 Permission denied")

	w.run(0, "policy", "grant", "rival", "kv-write", "bank")
	w.want("200 true", "rival", "PUT", "kv/shared?dc=bank&acquire="+w.createSession("rival", "?dc=bank"), "from rival")
	w.want("200 from rival", "bank", "GET", "kv/shared?raw", "")
	w.want("200 true", "rival", "DELETE", "kv/shared?dc=bank", "")
}

// checkPreview runs while rival has a grant for bank's keys.
func (w kvWorld) checkPreview() {
	w.propose("feature", map[string]string{"bank/notes.txt": "changed\n", "rival/notes.txt": "changed\n"})
	w.run(0, "preview", "apply", "--name", "pr-1", "--ref", "feature", "--stack", "bank", "--stack", "rival", "--wait", "--timeout", "90s")
	w.want("200 []", "pr-1-bank", "GET", "kv/?keys", "")
	w.want("200 true", "pr-1-bank", "PUT", "kv/pin", "preview")
	w.want("403 ", "pr-1-bank", "GET", "kv/pin?dc=bank", "")
	w.want("403 ", "pr-1-rival", "GET", "kv/pin?dc=bank", "")
	w.run(0, "preview", "rm", "pr-1")
	w.waitPreviewGone("pr-1")
}

func (w kvWorld) checkRemoval(session string) {
	const file = "bank/compose.yaml"
	remove := func() {
		w.push(map[string]string{file: ""})
		w.run(0, "approve", w.planThatWaits("owns volumes"))
		w.until("bank's sessions end with it", func() bool { return w.request("rival", "GET", "session/list?dc=bank", "") == "200 []" })
	}
	deploy := func() { w.wait(w.push(map[string]string{file: w.files[file]}), 0) }

	remove()
	deploy()
	w.want("200 1234", "bank", "GET", "kv/pin?raw", "")
	w.want("404 ", "bank", "PUT", "session/renew/"+session, "")
	w.want("200 true", "bank", "PUT", "kv/other?acquire="+w.createSession("bank", ""), "")

	remove()
	w.until("the volume can be removed", func() bool {
		_, exit := w.Run(w.t.Context(), "volume", "rm", "bank/data")
		return exit == 0
	})
	deploy()
	w.want("200 []", "bank", "GET", "kv/?keys", "")
}
