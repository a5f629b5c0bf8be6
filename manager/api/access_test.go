package api

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/swarm"
)

// small is a cluster of two sources with a stack and a preview each, and users' tokens.
type small struct {
	blank
	tokens []swarm.UserToken
	nodes  []swarm.Node
}

func (s *small) Tokens() []swarm.UserToken { return s.tokens }
func (s *small) Nodes() []swarm.Node       { return s.nodes }
func (s *small) Sources() []swarm.Source {
	return []swarm.Source{{ID: "apps"}, {ID: "infra"}}
}

func (s *small) Stacks() []swarm.StackRecord {
	return []swarm.StackRecord{
		{Name: "dns", Source: "infra"}, {Name: "shop", Source: "apps"},
		{Name: "pr-1-dns", Preview: &swarm.Preview{Name: "pr-1", Source: "infra"}}, {Name: "pr-2-shop", Preview: &swarm.Preview{Name: "pr-2", Source: "apps"}},
	}
}

func (s *small) Stack(name swarm.StackName) (swarm.StackRecord, bool) {
	for _, record := range s.Stacks() {
		if record.Name == name {
			return record, true
		}
	}
	return swarm.StackRecord{}, false
}

func (s *small) Endpoints() []swarm.Endpoint {
	return []swarm.Endpoint{{Service: "dns/web", Ports: []swarm.Port{{Published: 53}}}, {Service: "shop/web", Ports: []swarm.Port{{Published: 80}}}}
}

func (s *small) Events(uint64, int) []swarm.Event {
	return []swarm.Event{
		{Index: 1, Kind: "rollout", Stack: "dns", Text: "dns became healthy"},
		{Index: 2, Kind: "rollout", Stack: "shop", Text: "shop became healthy"},
		{Index: 3, Kind: "node", Text: "w1 became ready"},
	}
}

// still never changes.
type still struct{}

func (still) Next() <-chan struct{} { return nil }
func (still) Close()                {}

// user adds a token and returns its text.
func (s *small) user(name string, role swarm.UserRole, source swarm.SourceID, expires time.Time) string {
	text, id, hash := access.NewToken()
	s.tokens = append(s.tokens, swarm.UserToken{ID: id, Name: name, Role: role, Source: source, Hash: hash, Expires: expires})
	return text
}

func newSmall(t *testing.T, log *slog.Logger) (*Server, *small) {
	s := &small{}
	server := New(Config{
		View: func() View { return s }, Changes: func() Changes { return still{} }, Planner: s, Scratch: t.TempDir(), Log: log,
	})
	server.registerRoutes()
	return server, s
}

func TestRoutesAreBuiltByTheFirstRequest(t *testing.T) {
	server := New(Config{})
	if server.document != nil {
		t.Error("the routes were built before any request")
	}
	w := httptest.NewRecorder()
	if server.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/openapi.json", nil)); w.Code != http.StatusOK {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

// askAs asks as a user with a token does.
func askAs(s *Server, token, method, path string) *httptest.ResponseRecorder {
	request := httptest.NewRequest(method, path, strings.NewReader("{}"))
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	recorder := httptest.NewRecorder()
	s.UsersHandler().ServeHTTP(recorder, request)
	return recorder
}

// The table is reviewed as text: UPDATE=1 rewrites it.
func TestEveryOperationSaysWhoMayDoIt(t *testing.T) {
	server, _ := newSmall(t, nil)
	var lines []string
	known := map[string]bool{"document": true}
	for pattern, operation := range server.operations {
		known[operation] = true
		asks, ok := access.RequirementsFor(operation)
		if !ok {
			t.Errorf("%s (%s) is open to nobody: add it to access.RequirementsFor", operation, pattern)
		}
		role := string(asks.Role)
		if role == "" {
			role = "everybody"
		}
		line := fmt.Sprintf("%-9s %-17s %s", role, operation, pattern)
		for word, set := range map[string]bool{" [one source]": asks.Bound, " [here]": asks.Here, " [socket]": asks.Socket, " [stale]": asks.Stale} {
			if set {
				line += word
			}
		}
		lines = append(lines, sortWords(line))
	}
	slices.Sort(lines)
	got := strings.Join(lines, "\n") + "\n"
	if os.Getenv("UPDATE") != "" {
		if err := os.WriteFile("testdata/access.txt", []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile("testdata/access.txt")
	if err != nil || got != string(want) {
		t.Errorf("who may do what has changed (%v): got\n%s\nwant\n%s", err, got, want)
	}

	source, err := os.ReadFile("access/rbac.go")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := bytes.Cut(source, []byte("switch operation {"))
	table, _, _ = bytes.Cut(table, []byte("\n}\n"))
	for _, name := range regexp.MustCompile(`"([a-z-]+)"`).FindAllSubmatch(table, -1) {
		if !known[string(name[1])] {
			t.Errorf("access.RequirementsFor names %s, which is no operation", name[1])
		}
	}
}

// sortWords orders the words in brackets behind a line.
func sortWords(line string) string {
	parts := strings.Split(line, " [")
	slices.Sort(parts[1:])
	return strings.Join(parts, " [")
}

func TestARoleMayDoWhatItsTableSaysAndNoMore(t *testing.T) {
	server, cluster := newSmall(t, nil)
	tokens := map[swarm.UserRole]string{}
	for _, role := range access.Ranks() {
		tokens[role] = cluster.user("u-"+string(role), role, "", time.Now().Add(time.Hour))
	}
	for _, pattern := range slices.Sorted(maps.Keys(server.operations)) {
		operation := server.operations[pattern]
		asks, _ := access.RequirementsFor(operation)
		method, path, _ := strings.Cut(pattern, " ")
		path = regexp.MustCompile(`\{[a-z]+\}`).ReplaceAllString(path, "x")
		for rank, role := range access.Ranks() {
			may := asks.Role == "" || !asks.Socket && rank >= slices.Index(access.Ranks(), asks.Role)
			if err := (access.Caller{Name: "u", Role: role}).Authorize(operation, asks); (err == nil) != may {
				t.Errorf("%s by %s: %v, want allowed: %v", operation, role, err, may)
			}
			if may {
				continue
			}
			answer := askAs(server, tokens[role], method, path)
			if answer.Code != http.StatusForbidden {
				t.Errorf("%s by %s answers %d, want 403", pattern, role, answer.Code)
			}
		}
	}
}

func TestATokenOfOneSourceSeesThatSourceAlone(t *testing.T) {
	server, cluster := newSmall(t, nil)
	token := cluster.user("pipeline", swarm.UserCI, "apps", time.Now().Add(time.Hour))
	cluster.nodes = []swarm.Node{{ID: "w1", Description: swarm.NodeDescription{BusyPorts: []swarm.Port{{Published: 53}, {Published: 80}}}}}
	for _, test := range []struct {
		method, path string
		status       int
		has, hasNot  string
	}{
		{"GET", "/v1/stacks", 200, "shop", "dns"},
		{"GET", "/v1/status", 200, "80/tcp of shop/web", "dns"},
		{"GET", "/v1/sources", 200, "apps", "infra"},
		{"GET", "/v1/events", 200, "shop became healthy", "dns"},
		{"GET", "/v1/stacks/shop", 200, "shop", "dns"},
		{"GET", "/v1/stacks/dns", 404, "", ""},
		{"GET", "/v1/previews", 200, "pr-2-shop", "dns"},
		{"GET", "/v1/stacks/pr-2-shop", 200, "pr-2", "dns"},
		{"GET", "/v1/stacks/pr-1-dns", 404, "", ""},
		{"GET", "/v1/stacks/dns/history", 404, "", ""},
		{"GET", "/v1/stacks/dns/history/1/diff", 404, `stack \"dns\" not found`, "rollout"},
		{"GET", "/v1/stacks/shop/history/99/diff", 404, "has no rollout 99", "dns"},
		{"GET", "/v1/inspect?target=dns", 404, "", ""},
		{"GET", "/v1/tasks?target=dns", 404, "", ""},
		{"GET", "/v1/services?target=dns", 404, "", ""},
		{"GET", "/v1/stacks/dns/usage", 404, "", ""},
		{"GET", "/v1/stacks/dns/resources", 404, "", ""},
		{"GET", "/v1/usage", 403, "", ""},
		{"GET", "/v1/stats?target=dns/web", 404, "", ""},
		{"GET", "/v1/logs?target=dns", 404, "", ""},
		{"GET", "/v1/wait?stack=dns", 404, "", ""},
		{"GET", "/v1/sources/infra", 404, "", ""},
		{"POST", "/v1/sources/infra/sync", 404, "", ""},
		{"POST", "/v1/plan?source=infra", 403, "", ""},
		{"GET", "/v1/nodes", 403, "", ""},
		{"GET", "/v1/volumes", 403, "", ""},
	} {
		answer := askAs(server, token, test.method, test.path)
		text := answer.Body.String()
		if answer.Code != test.status || !strings.Contains(text, test.has) || test.hasNot != "" && strings.Contains(text, test.hasNot) {
			t.Errorf("%s %s: %d %s; want %d with %q and without %q", test.method, test.path, answer.Code, text, test.status, test.has, test.hasNot)
		}
	}
}

func TestATokenThatIsNoneIsRefusedAndLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	server, cluster := newSmall(t, slog.New(slog.NewTextHandler(&log, nil)))
	good := cluster.user("ana", swarm.UserViewer, "", time.Now().Add(time.Hour))
	old := cluster.user("bo", swarm.UserAdmin, "", time.Now().Add(-time.Second))
	other := cluster.user("cy", swarm.UserAdmin, "", time.Now().Add(time.Hour))
	swapped := good[:strings.LastIndex(good, "-")] + other[strings.LastIndex(other, "-"):]
	stranger, _, _ := access.NewToken()

	if answer := askAs(server, good, "GET", "/v1/nodes"); answer.Code != http.StatusOK {
		t.Fatalf("a good token: %d %s", answer.Code, answer.Body)
	}
	for token, cause := range map[string]string{
		"": "no token provided", old: "has expired", swapped: "unknown token", stranger: "unknown token",
		good[:len(good)-1]: "malformed user token", strings.ToUpper(good): "malformed user token",
	} {
		answer := askAs(server, token, "GET", "/v1/nodes")
		if answer.Code != http.StatusUnauthorized || !strings.Contains(answer.Body.String(), cause) {
			t.Errorf("%q: %d %s, want 401 with %q", token, answer.Code, answer.Body, cause)
		}
	}

	handler := server.UsersHandler()
	log.Reset()
	for range 3 {
		request := httptest.NewRequest(http.MethodGet, "/v1/nodes", nil)
		request.Header.Set("Authorization", "Bearer "+stranger)
		handler.ServeHTTP(httptest.NewRecorder(), request)
	}
	if n := strings.Count(log.String(), "rejected user token"); n != 1 {
		t.Errorf("three refusals are logged %d times:\n%s", n, log.String())
	}
	if strings.Contains(log.String(), stranger[strings.LastIndex(stranger, "-"):]) {
		t.Error("the log holds a secret")
	}
}

func TestWithoutATokenOnlyTheAuthorityIsShown(t *testing.T) {
	server, _ := newSmall(t, nil)
	for path, status := range map[string]int{"/v1/authority": 200, "/openapi.json": 200, "/v1/version": 401, "/v1/status": 401, "/nowhere": 401} {
		if answer := askAs(server, "", "GET", path); answer.Code != status {
			t.Errorf("GET %s without a token: %d, want %d", path, answer.Code, status)
		}
	}
}

// Another manager keeps its connection to this one, whose port may end just
// before the manager hears that it is one no more.
func TestNoConnectionOutlivesTheListener(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	handler := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	go func() { served <- serve(t.Context(), listener, handler, slog.New(slog.DiscardHandler)) }()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute)) // always works for TCP
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: m1\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	answers := bufio.NewReader(conn)
	if _, err := http.ReadResponse(answers, nil); err != nil {
		t.Fatal(err)
	}

	listener.Close()
	if err := <-served; err == nil {
		t.Error("the listener's end is no error")
	}
	if _, err := answers.ReadByte(); !errors.Is(err, io.EOF) {
		t.Errorf("the connection goes on without a server: %v", err)
	}
}
