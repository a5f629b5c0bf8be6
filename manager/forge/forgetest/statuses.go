package forgetest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Said is a commit status stored by the mock.
type Said struct {
	Context, State, Text string
}

// Target is where a commit status links to, and the ref that it was posted for.
type Target struct {
	URL string `json:"target_url"`
	Ref string `json:"ref"`
}

// Target returns the target of a commit's newest status with the given context.
func (f *Forge) Target(commit, context string) Target {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.targets[[2]string{commit, context}]
}

// Statuses returns all statuses of a commit, oldest first.
func (f *Forge) Statuses(commit string) []Said {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.statuses[commit])
}

// Say adds a status as another user, such as a CI system.
func (f *Forge) Say(commit string, status Said) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.addStatus(commit, status)
}

func (f *Forge) addStatus(commit string, status Said) {
	if f.statuses == nil {
		f.statuses, f.targets = make(map[string][]Said), make(map[[2]string]Target)
	}
	f.statuses[commit] = append(f.statuses[commit], status)
}

// latest returns a commit's most recent status for each status name ("context"). Like a real forge,
// it lists the newest first.
func (f *Forge) latest(commit string) (all []Said) {
	for _, status := range slices.Backward(f.statuses[commit]) {
		if !slices.ContainsFunc(all, func(s Said) bool { return s.Context == status.Context }) {
			all = append(all, status)
		}
	}
	return all
}

func (f *Forge) listStatuses(w http.ResponseWriter, r *http.Request, params []string) (int, any) {
	if f.missingCommit == params[0] {
		return f.commitNotFound()
	}
	all := []any{}
	for _, status := range f.latest(params[0]) {
		all = append(all, f.statusJSON(params[0], status))
	}
	code, part := f.paginate(w, r, all)
	if f.Kind == "gitlab" || code != http.StatusOK {
		return code, part
	}
	if f.Kind != "github" { // Gitea and Forgejo send a total count instead of a Link header
		w.Header().Del("Link")
		w.Header().Set("X-Total-Count", strconv.Itoa(len(all)))
	}
	return code, map[string]any{"state": "pending", "sha": params[0], "total_count": len(part.([]any)), "statuses": part}
}

// statusJSON returns status in the forge's response format.
func (f *Forge) statusJSON(commit string, status Said) map[string]any {
	fields := map[string]any{"description": status.Text, "target_url": f.targets[[2]string{commit, status.Context}].URL}
	switch f.Kind {
	case "github":
		fields["context"], fields["state"] = status.Context, status.State
	case "gitlab":
		fields["name"], fields["status"], fields["sha"] = status.Context, status.State, commit
	default:
		fields["context"], fields["status"] = status.Context, status.State
	}
	return fields
}

// commitNotFound returns the forge's error response for an unknown commit.
func (f *Forge) commitNotFound() (int, any) {
	switch f.Kind {
	case "github":
		return http.StatusUnprocessableEntity, errorBody("No commit found for SHA: " + f.missingCommit)
	case "gitlab":
		return http.StatusNotFound, errorBody("404 Commit Not Found")
	}
	return http.StatusNotFound, map[string]any{"message": "not found", "errors": []any{"object does not exist [id: " + f.missingCommit + ", rel_path: ]"}}
}

func (f *Forge) createStatus(_ http.ResponseWriter, _ *http.Request, params []string) (int, any) {
	var req struct {
		State, Context, Description string
		Target
	}
	_ = json.Unmarshal(f.body, &req) // already validated
	status := Said{req.Context, req.State, req.Description}
	before := slices.IndexFunc(f.latest(params[0]), func(s Said) bool { return s.Context == status.Context && s.State == status.State })
	switch {
	case f.missingCommit == params[0]:
		return f.commitNotFound()
	case f.Kind == "github" && utf8.RuneCountInString(status.Text) > 140:
		return http.StatusUnprocessableEntity, errorBody("Validation Failed")
	case f.Kind == "github" && strings.ContainsFunc(status.Text, func(r rune) bool { return r > 0xFFFF }):
		return http.StatusUnprocessableEntity, errorBody("Validation failed: Description doesn't accept 4-byte Unicode")
	case f.Kind == "github" && f.countStatuses(params[0], status.Context) >= 1000:
		return http.StatusUnprocessableEntity, map[string]any{"message": "Validation Failed", "errors": []any{map[string]any{
			"resource": "Status", "code": "custom", "message": "This SHA and context has reached the maximum number of statuses.",
		}}}
	case f.Kind == "gitlab" && len(req.URL) > 255:
		return http.StatusBadRequest, errorBody("target_url is too long (maximum is 255 characters)")
	case f.Kind == "gitlab" && before >= 0 && status.State == "pending":
		return http.StatusBadRequest, errorBody(`Cannot transition status via :enqueue from :pending (Reason(s): Status cannot transition via "enqueue")`)
	}
	f.addStatus(params[0], status)
	f.targets[[2]string{params[0], status.Context}] = req.Target
	f.maybeDropResponse()
	if f.Kind == "gitlab" {
		return http.StatusOK, f.statusJSON(params[0], status)
	}
	return http.StatusCreated, f.statusJSON(params[0], status)
}

func (f *Forge) countStatuses(commit, context string) int {
	return len(slices.DeleteFunc(slices.Clone(f.statuses[commit]), func(s Said) bool { return s.Context != context }))
}
