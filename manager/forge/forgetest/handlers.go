package forgetest

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// route maps a method and path pattern to a handler, which receives the pattern's submatches.
type route struct {
	method  string
	path    *regexp.Regexp
	respond func(f *Forge, w http.ResponseWriter, r *http.Request, params []string) (code int, payload any)
}

func routes(kind string) []route {
	pulls, comments, edit, comment, statuses := `/pulls`, `/issues/(\d+)/comments`, http.MethodPatch, `/issues/comments/(\d+)`, `/commits/(\w+)/status`
	if kind == "gitlab" {
		pulls, comments, edit, comment, statuses = `/merge_requests`, `/merge_requests/(\d+)/notes`, http.MethodPut, `/merge_requests/(?:\d+)/notes/(\d+)`, `/repository/commits/(\w+)/statuses`
	}
	anchored := func(pattern string) *regexp.Regexp { return regexp.MustCompile("^" + pattern + "$") }
	return []route{
		{http.MethodGet, anchored(""), (*Forge).getRepository},
		{http.MethodGet, anchored(pulls), (*Forge).listPulls},
		{http.MethodGet, anchored(pulls + `/(\d+)`), (*Forge).getPull},
		{http.MethodPost, anchored(pulls), (*Forge).createPull},
		{edit, anchored(pulls + `/(\d+)`), (*Forge).editPull},
		{http.MethodGet, anchored(comments), (*Forge).listComments},
		{http.MethodPost, anchored(comments), (*Forge).createComment},
		{edit, anchored(comment), (*Forge).editComment},
		{http.MethodGet, anchored(statuses), (*Forge).listStatuses},
		{http.MethodPost, anchored(`/statuses/(\w+)`), (*Forge).createStatus},
	}
}

// dispatch validates a request against the forge's OpenAPI spec and calls the matching route.
func (f *Forge) dispatch(w http.ResponseWriter, r *http.Request, path string) {
	operation := f.spec.find(r.Method, f.repository()+path)
	if operation == nil {
		f.T.Errorf("%s spec does not define %s %s", f.spec.Info.Title, r.Method, path)
		w.WriteHeader(http.StatusNotFound)
		return
	}
	body, err := io.ReadAll(r.Body)
	if err == nil {
		err = cmp.Or(operation.validateQuery(r.URL.Query()), operation.validateBody(body))
	}
	if err != nil {
		f.T.Error(err)
	}
	for _, candidate := range routes(f.Kind) {
		if params := candidate.path.FindStringSubmatch(path); candidate.method == r.Method && params != nil {
			f.body = body
			code, payload := candidate.respond(f, w, r, params[1:])
			f.writeValidated(w, operation, code, payload)
			return
		}
	}
	f.T.Errorf("mock does not implement %s", operation.name)
}

func (f *Forge) writeValidated(w http.ResponseWriter, operation *operation, code int, payload any) {
	if code == http.StatusNotModified {
		w.WriteHeader(code)
		return
	}
	if schema := operation.Responses[strconv.Itoa(code)].shape(); schema != nil {
		payload = f.spec.fillRequired(schema, payload)
	}
	if err := operation.validateResponse(code, payload); err != nil {
		f.T.Error(err)
	}
	writeJSON(w, code, payload)
}

func writeJSON(w http.ResponseWriter, code int, payload any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_ = json.NewEncoder(w).Encode(payload) // fails only if the client has disconnected
}

func errorBody(message string) any { return map[string]any{"message": message} }

func (f *Forge) getRepository(http.ResponseWriter, *http.Request, []string) (int, any) {
	visibility := cmp.Or(f.visibility, "public")
	switch f.Kind {
	case "github":
		return http.StatusOK, map[string]any{"visibility": visibility, "private": visibility != "public"}
	case "gitlab":
		return http.StatusOK, map[string]any{"visibility": visibility}
	}
	return http.StatusOK, map[string]any{"private": visibility == "private", "internal": visibility == "internal"}
}

func (f *Forge) listPulls(w http.ResponseWriter, r *http.Request, _ []string) (int, any) {
	query := r.URL.Query()
	open := map[string]string{"gitlab": "opened"}[f.Kind]
	if query.Get("state") != cmp.Or(open, "open") {
		f.T.Errorf("%s: unexpected pull request state %q in query", f.Kind, query.Get("state"))
	}
	base := query.Get(map[string]string{"github": "base", "gitlab": "target_branch", "gitea": "base_branch", "forgejo": "base"}[f.Kind])
	var matches []any
	for _, pull := range f.pulls {
		if !pull.Closed && (base == "" || base == pull.Base) {
			matches = append(matches, f.pullJSON(pull))
		}
	}
	return f.paginate(w, r, matches)
}

func (f *Forge) getPull(_ http.ResponseWriter, _ *http.Request, params []string) (int, any) {
	at := slices.IndexFunc(f.pulls, func(p Pull) bool { return p.Number == number(params[0]) })
	if at < 0 {
		return http.StatusNotFound, errorBody("Not Found")
	}
	return http.StatusOK, f.pullJSON(f.pulls[at])
}

// pullJSON returns pull in the forge's response format. The repository has ID 1.
func (f *Forge) pullJSON(pull Pull) map[string]any {
	state, from := "open", 1
	if pull.Closed {
		state = "closed"
	}
	if pull.Fork {
		from = 2
	}
	names, labels := []any{}, []any{}
	for name := range strings.FieldsFuncSeq(pull.Labels, func(r rune) bool { return r == ',' }) {
		names, labels = append(names, name), append(labels, map[string]any{"name": name, "archived_at": nil})
	}
	user := map[string]any{"login": pull.Author}
	if f.Kind == "github" && strings.HasSuffix(pull.Author, "[bot]") {
		user["type"] = "Bot"
	}
	if f.Kind == "gitlab" {
		if !pull.Closed {
			state = "opened"
		} else if pull.Merged {
			state = "merged"
		}
		return map[string]any{
			"id": 1000 + pull.Number, "iid": pull.Number, "state": state, "sha": pull.Commit, "web_url": fmt.Sprintf("https://forge/merge_requests/%d", pull.Number),
			"source_branch": pull.Branch, "target_branch": pull.Base, "source_project_id": from, "target_project_id": 1,
			"title": pull.Title, "description": pull.Body,
			"draft": pull.Draft, "labels": names, "author": map[string]any{"username": pull.Author},
		}
	}
	return map[string]any{
		"id": 1000 + pull.Number, "number": pull.Number, "state": state, "html_url": fmt.Sprintf("https://forge/pull/%d", pull.Number),
		"title": pull.Title, "body": pull.Body, "merged": pull.Merged, "draft": pull.Draft, "labels": labels, "user": user,
		"head": map[string]any{"ref": pull.Branch, "sha": pull.Commit, "repo": map[string]any{"id": from}},
		"base": map[string]any{"ref": pull.Base, "sha": "", "repo": map[string]any{"id": 1}},
	}
}

func (f *Forge) listComments(w http.ResponseWriter, r *http.Request, params []string) (int, any) {
	all := []any{}
	for _, comment := range f.commentsOn(number(params[0])) {
		all = append(all, f.commentJSON(comment))
	}
	switch f.Kind {
	case "gitea", "forgejo": // not paginated
		return http.StatusOK, all
	case "gitlab":
		if r.URL.Query().Get("sort") != "asc" {
			slices.Reverse(all)
		}
	}
	return f.paginate(w, r, all)
}

func (f *Forge) commentJSON(comment Note) map[string]any {
	return map[string]any{"id": comment.ID, "body": comment.Text}
}

// paginate returns the requested page of a list, or 304 if the client's ETag matches. For Gitea,
// the mock uses a maximum page size below the default of 50, because real servers can configure it.
func (f *Forge) paginate(w http.ResponseWriter, r *http.Request, all []any) (int, any) {
	query := r.URL.Query()
	page, length := intParam(query, "page", 1), min(intParam(query, "per_page", 20), 100)
	if query.Has("limit") {
		length = min(intParam(query, "limit", 20), 20)
	}
	from := min((page-1)*length, len(all))
	part := append([]any{}, all[from:min(from+length, len(all))]...)
	if from+length < len(all) {
		query.Set("page", strconv.Itoa(page+1))
		w.Header().Set("Link", fmt.Sprintf(`<https://forge/elsewhere?%s>; rel="next", <https://forge/elsewhere>; rel="first"`, query.Encode()))
	}
	if f.Kind == "github" || f.Kind == "gitlab" {
		data, _ := json.Marshal(part) // only strings and numbers
		etag := fmt.Sprintf(`W/"%x"`, sha256.Sum256(data))
		w.Header().Set("ETag", etag)
		if r.Header.Get("If-None-Match") == etag {
			if f.Kind == "github" {
				f.counted--
			}
			return http.StatusNotModified, nil
		}
	}
	return http.StatusOK, part
}

func number(digits string) int {
	n, _ := strconv.Atoi(digits) // the route pattern matches only digits
	return n
}

func intParam(query url.Values, name string, fallback int) int {
	if n, err := strconv.Atoi(query.Get(name)); err == nil && n > 0 {
		return n
	}
	return fallback
}

// commentText returns the comment in the request body and reports whether its length is valid.
func (f *Forge) commentText() (string, bool) {
	var req struct{ Body string }
	_ = json.Unmarshal(f.body, &req) // already validated
	limit := map[string]int{"github": 65_536, "gitlab": 1_000_000}[f.Kind]
	length := utf8.RuneCountInString(req.Body)
	return req.Body, length > 0 && length <= cmp.Or(limit, 1<<30)
}

func (f *Forge) createComment(_ http.ResponseWriter, _ *http.Request, params []string) (int, any) {
	text, valid := f.commentText()
	if !valid {
		return http.StatusUnprocessableEntity, errorBody("Validation Failed")
	}
	comment := f.add(number(params[0]), text)
	f.maybeDropResponse()
	return http.StatusCreated, f.commentJSON(comment)
}

func (f *Forge) editComment(_ http.ResponseWriter, _ *http.Request, params []string) (int, any) {
	at := slices.IndexFunc(f.comments, func(c Note) bool { return c.ID == int64(number(params[0])) })
	if at < 0 {
		return http.StatusNotFound, errorBody("Not Found")
	}
	text, valid := f.commentText()
	if !valid {
		return http.StatusUnprocessableEntity, errorBody("Validation Failed")
	}
	f.comments[at].Text = text
	f.comments[at].Edits++
	return http.StatusOK, f.commentJSON(f.comments[at])
}
