package operations

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"
)

// forgePull is what the forge knows about a pull request.
type forgePull struct {
	number              int
	head                string
	open, merged, draft bool
	fork                bool
	skipped             bool // it has the label skip
}

// qualifies reports whether the pull request should get an automatic preview.
func (p forgePull) qualifies() bool { return p.open && !p.draft && !p.skipped && !p.fork }

func (p forgePull) branch() string { return fmt.Sprint("topic-", p.number) }

func (p forgePull) MarshalJSON() ([]byte, error) {
	repo, labels := object{"id": 1}, []object{}
	from := map[bool]object{false: repo, true: {"id": 2}}[p.fork]
	if p.skipped {
		labels = append(labels, object{"name": "skip"})
	}
	return json.Marshal(object{
		"number": p.number, "state": map[bool]string{true: "open", false: "closed"}[p.open], "merged": p.merged,
		"draft": p.draft, "labels": labels, "user": object{"login": "example"},
		"head": object{"ref": p.branch(), "sha": p.head, "repo": from},
		"base": object{"ref": "main", "repo": repo},
	})
}

type comment struct {
	ID   int    `json:"id"` // its index in forge.comments, plus one
	Body string `json:"body"`

	pull    int
	created time.Time
}

func (f *forge) servePulls() {
	f.handle("GET", "/pulls", func(int, string) any {
		open := []forgePull{}
		for _, number := range slices.Backward(sortedKeys(f.pulls)) {
			if f.pulls[number].open {
				open = append(open, f.pulls[number])
			}
		}
		return open
	})
	f.handle("GET", "/pulls/{n}", func(number int, _ string) any { return f.pulls[number] })
	f.handle("GET", "/issues/{n}/comments", func(number int, _ string) any { return f.commentsLocked(number) })
	f.handle("POST", "/issues/{n}/comments", func(number int, body string) any {
		f.comments, f.published = append(f.comments, comment{len(f.comments) + 1, body, number, time.Now()}), append(f.published, body)
		return f.comments[len(f.comments)-1]
	})
	f.handle("PATCH", "/issues/comments/{n}", func(id int, body string) any {
		f.comments[id-1].Body, f.published = body, append(f.published, body)
		return f.comments[id-1]
	})
}

// handle serves an endpoint that may have a number in its path and a comment in its request.
func (f *forge) handle(method, path string, respond func(n int, body string) any) {
	f.HandleFunc(method+" "+forgeAPI+path, func(w http.ResponseWriter, r *http.Request) {
		var posted comment
		if method != http.MethodGet && json.NewDecoder(r.Body).Decode(&posted) != nil {
			http.Error(w, "invalid comment", http.StatusUnprocessableEntity)
			return
		}
		n, _ := strconv.Atoi(r.PathValue("n"))
		f.mu.Lock()
		defer f.mu.Unlock()
		json.NewEncoder(w).Encode(respond(n, posted.Body))
	})
}

func (f *forge) setPull(p forgePull) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pulls[p.number] = p
}

func (f *forge) commentsOn(number int) []comment {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.commentsLocked(number)
}

func (f *forge) commentsLocked(number int) []comment {
	return slices.DeleteFunc(append([]comment{}, f.comments...), func(c comment) bool { return c.pull != number })
}

// takePublished returns each text that comments and statuses have had since the last call.
func (f *forge) takePublished() (texts []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	texts, f.published = f.published, nil
	return texts
}
