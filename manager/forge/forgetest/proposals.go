package forgetest

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
)

// Pulls returns all pull requests, newest first.
func (f *Forge) Pulls() []Pull {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.pulls)
}

// fields returns the request body. Validation has rejected the field names of other forges.
func (f *Forge) fields() (fields map[string]string) {
	_ = json.Unmarshal(f.body, &fields)
	return fields
}

func (f *Forge) createPull(_ http.ResponseWriter, _ *http.Request, _ []string) (int, any) {
	in := f.fields()
	pull := Pull{
		Number: 1, Branch: in["head"] + in["source_branch"], Base: in["base"] + in["target_branch"],
		Title: in["title"], Body: in["body"] + in["description"],
	}
	for _, other := range f.pulls {
		if !other.Closed && !other.Fork && other.Branch == pull.Branch && other.Base == pull.Base {
			code := map[string]int{"github": http.StatusUnprocessableEntity}[f.Kind]
			return cmp.Or(code, http.StatusConflict), errorBody("a pull request already exists")
		}
		pull.Number = max(pull.Number, other.Number+1)
	}
	f.pulls = slices.Insert(f.pulls, 0, pull)
	f.maybeDropResponse()
	return http.StatusCreated, f.pullJSON(pull)
}

func (f *Forge) editPull(_ http.ResponseWriter, _ *http.Request, params []string) (int, any) {
	at := slices.IndexFunc(f.pulls, func(p Pull) bool { return p.Number == number(params[0]) })
	if at < 0 {
		return http.StatusNotFound, errorBody("Not Found")
	}
	in, pull := f.fields(), &f.pulls[at]
	pull.Title, pull.Body = cmp.Or(in["title"], pull.Title), cmp.Or(in["body"], in["description"], pull.Body)
	pull.Closed = pull.Closed || in["state"] == "closed" || in["state_event"] == "close"
	if f.Kind == "gitea" || f.Kind == "forgejo" {
		return http.StatusCreated, f.pullJSON(*pull)
	}
	return http.StatusOK, f.pullJSON(*pull)
}
