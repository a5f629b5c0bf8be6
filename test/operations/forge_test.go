package operations

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
)

// forge stores commit statuses as Gitea does: the newest one for each commit and context. It also
// has pull requests and their comments.
type forge struct {
	*http.ServeMux
	url string // of the repository

	mu        sync.Mutex
	statuses  map[string]map[string]commitStatus
	pulls     map[int]forgePull
	comments  []comment
	published []string // see takePublished
	successes []success

	containers func() []container
}

type commitStatus struct {
	Context     string `json:"context"`
	State       string `json:"state"`
	Description string `json:"description"`
	TargetURL   string `json:"target_url"`
}

const (
	forgePath    = "/team/stacks.git"
	forgeAPI     = "/api/v1/repos/team/stacks"
	forgeSetting = "commit_status: {forge: gitea, token: forge-token}\n"
)

func newForge(containers func() []container) *forge {
	f := &forge{
		ServeMux: http.NewServeMux(), statuses: map[string]map[string]commitStatus{}, pulls: map[int]forgePull{},
		containers: containers,
	}
	f.servePulls()
	f.handle("GET", "", func(int, string) any { return object{"private": false} })
	f.HandleFunc("POST "+forgeAPI+"/statuses/{commit}", f.setStatus)
	f.HandleFunc("GET "+forgeAPI+"/commits/{commit}/status", func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(object{"statuses": f.statusesOf(r.PathValue("commit"))})
	})
	return f
}

func (f *forge) setStatus(w http.ResponseWriter, r *http.Request) {
	var posted commitStatus
	if err := json.NewDecoder(r.Body).Decode(&posted); err != nil {
		http.Error(w, err.Error(), http.StatusUnprocessableEntity)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	commit := r.PathValue("commit")
	if f.statuses[commit] == nil {
		f.statuses[commit] = map[string]commitStatus{}
	}
	f.statuses[commit][posted.Context] = posted
	f.published = append(f.published, posted.Description+" "+posted.TargetURL)
	if strings.HasPrefix(posted.Context, previewContext) && posted.saysDeployed() {
		f.successes = append(f.successes, success{commit, previewName.FindString(posted.Description), f.containers()})
	}
	w.WriteHeader(http.StatusCreated)
	json.NewEncoder(w).Encode(posted)
}

func (f *forge) statusesOf(commit string) (list []commitStatus) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, context := range sortedKeys(f.statuses[commit]) {
		list = append(list, f.statuses[commit][context])
	}
	return list
}

func (f *forge) takeSuccesses() (list []success) {
	f.mu.Lock()
	defer f.mu.Unlock()
	list, f.successes = f.successes, nil
	return list
}

// states reports which kinds of status a commit's deployment has. Each source posts its own.
func (f *forge) states(commit string) (green, pending, red bool) {
	for _, s := range f.statusesOf(commit) {
		if strings.HasPrefix(s.Context, previewContext) {
			continue
		}
		switch s.State {
		case "success":
			green = true
		case "pending":
			pending = true
		default:
			red = true
		}
	}
	return green, pending, red
}

// RoundTrip serves the simulated managers.
func (f *forge) RoundTrip(request *http.Request) (*http.Response, error) {
	recorder := httptest.NewRecorder()
	f.ServeHTTP(recorder, request.Clone(request.Context()))
	response := recorder.Result()
	response.Request = request
	return response, nil
}

// useForge makes the forge the host of the repository.
func (w *world) useForge(f *forge, host string) {
	w.forge, f.url = f, "http://"+host+forgePath
	r := w.cluster.gitswarm(invocation{args: []string{"secret", "set", "forge-token"}, stdin: secretPrefix + "forge"})
	if r.exit != 0 {
		w.fail("effect", "secret set: %s", r.text())
	}
}
