package operations

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
)

// forge stores commit statuses as Gitea does: the newest one for each commit and context.
type forge struct {
	*http.ServeMux
	url string // of the repository

	mu       sync.Mutex
	statuses map[string]map[string]commitStatus
}

type commitStatus struct {
	Context     string `json:"context"`
	State       string `json:"state"`
	Description string `json:"description"`
	TargetURL   string `json:"target_url"`
}

const (
	forgePath    = "/team/stacks.git"
	forgeSetting = "commit_status: {forge: gitea, token: forge-token}\n"
)

func newForge() *forge {
	f := &forge{ServeMux: http.NewServeMux(), statuses: map[string]map[string]commitStatus{}}
	f.HandleFunc("POST /api/v1/repos/team/stacks/statuses/{commit}", f.setStatus)
	f.HandleFunc("GET /api/v1/repos/team/stacks/commits/{commit}/status", func(w http.ResponseWriter, r *http.Request) {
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

// states reports which kinds of status a commit has. Each source posts its own.
func (f *forge) states(commit string) (green, pending, red bool) {
	for _, s := range f.statusesOf(commit) {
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
