package router

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/previewenv"
	"github.com/gitswarm/gitswarm/swarm"
)

// previewStatus is what the visitors of a preview see while no replica can serve them.
type previewStatus struct {
	state  string // completes "Preview pr-42 …"
	hint   string // introduces swarm.AssignedPreview.Command
	reload int    // seconds
}

var (
	statusStarting = previewStatus{state: "is starting", reload: 1}
	statusWaking   = previewStatus{state: "is waking up after being idle", reload: 1}
	statusOfPhase  = map[previewenv.Phase]previewStatus{
		previewenv.Building: {"is building", "To follow the build, run", 2},
		previewenv.Failed:   {"has failed", "To see why, run", 10},
		previewenv.Stopped:  {"is stopped", "For details, run", 10},
	}
)

// previewStatus returns the status to show for a request that the proxy could not forward. A nil error
// means that no replica was available. It returns false if the ordinary error response applies.
func (x *exchange) previewStatus(err error) (previewStatus, bool) {
	if err != nil && !errors.Is(err, errDialFailed) {
		return previewStatus{}, false
	}
	var phase previewenv.Phase
	if x.preview != nil { // managers of an earlier release send only swarm.Idling
		phase = previewenv.Phase(x.preview.Phase)
	}
	if status, found := statusOfPhase[phase]; found {
		return status, true
	}
	if x.route.pool.current.Load().isIdleOrStarting(time.Now()) {
		return statusWaking, true
	}
	return statusStarting, phase == previewenv.Starting || phase != "" && err == nil
}

// replicaMayFollow reports whether a request should wait for a replica. It should not if a preview is stopped
// or has never responded, because visitors would wait for the status page.
func (x *exchange) replicaMayFollow() bool {
	if x.preview == nil {
		return true
	}
	phase := previewenv.Phase(x.preview.Phase)
	if phase == previewenv.Stopped {
		return false
	}
	return phase == previewenv.Healthy || x.route.pool.activity.hasServed.Load()
}

const previewStatusHTML = `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark"><meta http-equiv="refresh" content="%[1]d"><title>%[2]s</title></head>
<body style="font-family: system-ui, sans-serif; line-height: 1.5; max-width: 40em; margin: 20vh auto 0; padding: 0 1em">
<h1>%[2]s</h1>
%[3]s<p>This page reloads automatically.</p>
</body></html>
`

// response returns the status as a page that reloads itself for a browser, and as one line for other clients.
func (s previewStatus) response(x *exchange) *response {
	preview := cmp.Or(x.preview, new(swarm.AssignedPreview))
	title := "This preview " + s.state
	if preview.Name != "" {
		title = "Preview " + preview.Name + " " + s.state
	}
	line, details := title+".", ""
	if commit := preview.Commit[:min(len(preview.Commit), 7)]; commit != "" {
		line = fmt.Sprintf("%s (commit %s).", title, commit)
		details = fmt.Sprintf("<p>Commit <code>%s</code></p>\n", html.EscapeString(commit))
	}
	if s.hint != "" && preview.Command != "" {
		line += fmt.Sprintf(" %s `%s`.", s.hint, preview.Command)
		details += fmt.Sprintf("<p>%s <code>%s</code>.</p>\n", s.hint, html.EscapeString(preview.Command))
	}

	resp, body := textResponse(http.StatusServiceUnavailable, ""), line+"\n"
	resp.Fields.Add("Retry-After", strconv.Itoa(max(5, s.reload)))
	if x.fromBrowser() {
		resp.Fields.Set("Content-Type", "text/html; charset=utf-8")
		body = fmt.Sprintf(previewStatusHTML, s.reload, html.EscapeString(title), details)
	}
	resp.Length, resp.body, resp.isStatus = int64(len(body)), strings.NewReader(body), true
	return resp
}
