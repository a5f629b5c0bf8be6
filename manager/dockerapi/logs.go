package dockerapi

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/moby/moby/api/types"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/logcursor"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/dockerapi/translate"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *Server) logRoutes() {
	s.getFromManager("/services/{id}/logs", minVersion, s.serviceLogs)
	s.getFromManager("/tasks/{id}/logs", minVersion, s.taskLogs)
}

func (s *Server) serviceLogs(r *request) (any, error) {
	service, err := s.findService(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if err := r.authorizeLogs(translate.OriginOf(service.value).Stack()); err != nil {
		return nil, err
	}
	return s.logs(r, string(translate.OriginOf(service.value)), service.value.Spec.TaskTemplate.ContainerSpec.TTY)
}

func (s *Server) taskLogs(r *request) (any, error) {
	task, err := s.findTask(r, r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	if err := r.authorizeLogs(swarm.ServiceID(task.value.Of).Stack()); err != nil {
		return nil, err
	}
	return s.logs(r, string(task.value.Of), task.value.Spec.ContainerSpec.TTY)
}

// logOptions holds the query parameters of a logs request.
type logOptions struct {
	stdout, stderr, follow, timestamps, details bool
	query                                       url.Values // passed to the control API
	since                                       time.Time
	tail                                        int // -1 means all
}

func (r *request) logOptions(target string) (o logOptions, err error) {
	for name, to := range map[string]*bool{"stdout": &o.stdout, "stderr": &o.stderr, "follow": &o.follow, "timestamps": &o.timestamps, "details": &o.details} {
		if *to, err = r.boolParam(name); err != nil {
			return o, err
		}
	}
	if !o.stdout && !o.stderr {
		return o, httpErrorf(http.StatusBadRequest, "must specify at least one of 'stdout' or 'stderr'")
	}
	o.tail, o.query = -1, url.Values{"target": {target}, "follow": {strconv.FormatBool(o.follow)}}
	params := r.URL.Query()
	if tail := params.Get("tail"); tail != "" && tail != "all" {
		lines, err := strconv.ParseUint(tail, 10, 31)
		if err != nil {
			return o, httpErrorf(http.StatusBadRequest, `tail value must be a positive integer or "all"`)
		}
		o.tail = int(lines)
		o.query.Set("tail", strconv.Itoa(o.tail))
	}
	o.since, err = parseTimestamp("since", params.Get("since"))
	if !o.since.IsZero() {
		o.query.Set("since", o.since.Format(time.RFC3339Nano))
	}
	return o, err
}

// parseTimestamp parses a Unix timestamp with an optional fraction, such as "1136073600.000000001".
func parseTimestamp(name, text string) (time.Time, error) {
	if text == "" || text == "0" {
		return time.Time{}, nil
	}
	secondsPart, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(secondsPart, 10, 64)
	nanos, nanosErr := strconv.ParseUint((fraction + "000000000")[:9], 10, 32)
	if err != nil || nanosErr != nil || seconds < 0 || seconds > math.MaxUint32 {
		return time.Time{}, httpErrorf(http.StatusBadRequest, "invalid value for %q: %q is not a Unix timestamp", name, text)
	}
	return time.Unix(seconds, int64(nanos)).UTC(), nil
}

// logs streams the logs of a service or task. Without a TTY it uses Docker's multiplexed format, in
// which each line has an 8-byte header with its stream type and length.
func (s *Server) logs(r *request, target string, tty bool) (any, error) {
	options, err := r.logOptions(target)
	if err != nil {
		return nil, err
	}
	started := time.Now()
	lines, err := r.callControlAPI(r.Context(), http.MethodGet, "/v1/logs", options.query, nil)
	if err != nil {
		return nil, err
	}

	media := types.MediaTypeRawStream
	if !tty && r.version >= 42 {
		media = types.MediaTypeMultiplexedStream
	}
	r.w.Header().Set("Content-Type", media)
	out := logWriter{
		logOptions: options, stream: newStream(r.w), tty: tty, cursor: logcursor.NewStream(options.since, options.tail, started),
		cache: detailsCache{manager: r.manager, stack: swarm.ServiceID(target).Stack()}, midLine: map[taskStream]bool{},
	}
	for out.copy(lines) && options.follow {
		options.query.Del("tail")
		options.query.Set("since", out.cursor.Resume().UTC().Format(time.RFC3339Nano))
		if lines, err = r.resumeLogs(options.query); err != nil {
			break
		}
	}
	return responseWritten{}, nil
}

const (
	resumeInterval = time.Second
	resumeAttempts = 30 // enough for an election
)

// resumeLogs requests logs again after the connection to the leader broke.
func (r *request) resumeLogs(query url.Values) (lines io.ReadCloser, err error) {
	for range resumeAttempts {
		if err := sleep.For(r.Context(), resumeInterval); err != nil {
			return nil, err
		}
		if lines, err = r.callControlAPI(r.Context(), http.MethodGet, "/v1/logs", query, nil); err == nil {
			break
		}
	}
	return lines, err
}

// logWriter converts the control API's log lines to Docker's format.
type logWriter struct {
	logOptions
	stream
	tty     bool
	cursor  *logcursor.Stream
	cache   detailsCache
	midLine map[taskStream]bool // the last frame did not end its line
}

type taskStream struct {
	task   string
	stderr bool
}

// copy converts one response and closes it. It reports whether the response broke off.
func (w *logWriter) copy(lines io.ReadCloser) (broken bool) {
	defer lines.Close()
	for reader := json.NewDecoder(lines); ; {
		var line struct {
			api.LogLine
			Error *api.Failure `json:"error"`
		}
		if err := reader.Decode(&line); err != nil {
			return !errors.Is(err, io.EOF)
		}
		stream, text := frameStdout, ""
		switch {
		case line.Error != nil:
			stream, text = frameSystem, fmt.Sprintf("Error grabbing logs: %v\n", line.Error)
		case !w.cursor.IsNew(line.LogLine):
			continue
		case line.Notice != "" && (line.Notice != control.LogUnreachable || line.Task == ""):
			continue
		case w.details && w.cache.details(swarm.TaskID(line.Task)) == "": // the docker CLI fails on a task that it cannot inspect
			continue
		case line.Stderr && !w.stderr, !line.Stderr && !w.stdout:
			continue
		default:
			if text = w.text(line.LogLine); line.Stderr {
				stream = frameStderr
			}
		}
		if w.send(frame(stream, text, w.tty)) != nil {
			return false
		}
	}
}

// Stream types in frame headers.
const (
	frameStdout byte = 1
	frameStderr byte = 2
	frameSystem byte = 3
)

func frame(stream byte, text string, tty bool) []byte {
	if tty {
		return []byte(text)
	}
	header := []byte{stream, 0, 0, 0}
	return append(binary.BigEndian.AppendUint32(header, uint32(len(text))), text...)
}

// fixedNano is RFC 3339 with nanoseconds padded to nine digits.
const fixedNano = "2006-01-02T15:04:05.000000000Z07:00"

func (w *logWriter) text(line api.LogLine) string {
	text, from := string(line.Bytes()), taskStream{line.Task, line.Stderr}
	if line.Notice != "" { // Docker has no notices, so it appears as a line of a task on the missing node
		text, line.At = "gitswarm: "+text, time.Now()
	}
	continued := w.midLine[from]
	if w.midLine[from] = line.Partial; !line.Partial {
		text += "\n"
	}
	if w.details { // in every frame, because the docker CLI parses each one
		text = w.cache.details(swarm.TaskID(line.Task)) + " " + text
	}
	if w.timestamps && (!continued || w.details) {
		text = line.At.UTC().Format(fixedNano) + " " + text
	}
	return text
}

// detailsCache caches the "details" attributes of log lines. The docker CLI reads them to identify
// a line's node, service and task.
type detailsCache struct {
	manager *LocalManager
	stack   swarm.StackName
	byTask  map[swarm.TaskID]string
}

func (n *detailsCache) details(id swarm.TaskID) string {
	if text, ok := n.byTask[id]; ok {
		return text
	}
	text := ""
	for task := range n.manager.View().EachTask(n.stack) {
		if task.ID == id {
			text = fmt.Sprintf("com.docker.swarm.node.id=%s,com.docker.swarm.service.id=%s,com.docker.swarm.task.id=%s",
				translate.NodeID(task.Node), translate.ServiceID(task.Service), translate.TaskID(id))
		}
	}
	if n.byTask == nil {
		n.byTask = map[swarm.TaskID]string{}
	}
	n.byTask[id] = text
	return text
}

// stream is a streaming response that is flushed after each write.
type stream struct {
	w       io.Writer
	control *http.ResponseController
}

// newStream sends the response headers so that the client knows the request was accepted.
func newStream(w http.ResponseWriter) stream {
	w.WriteHeader(http.StatusOK)
	s := stream{w, http.NewResponseController(w)}
	_ = s.control.Flush() // without flush support, the client gets the response at the end
	return s
}

// writeTimeout is how long a client may take to accept one chunk.
const writeTimeout = 30 * time.Second

func (s stream) send(data []byte) error {
	_ = s.control.SetWriteDeadline(time.Now().Add(writeTimeout)) // not all transports support deadlines
	_, err := s.w.Write(data)
	if flushErr := s.control.Flush(); !errors.Is(flushErr, http.ErrNotSupported) {
		err = errors.Join(err, flushErr)
	}
	return err
}
