package nodeagent

import (
	"context"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// archivedLogs is a node whose containers have all been removed.
type archivedLogs struct {
	Runtime
	LogArchive
}

func (archivedLogs) Logs(context.Context, swarm.TaskID, swarm.LogQuery, func(swarm.LogLine) error) error {
	return nil
}

func (archivedLogs) SearchLogs(_ context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	return emit(swarm.LogLine{Task: query.Tasks[0], At: query.Since})
}

func TestFollowedLogOfARemovedContainerComesFromTheArchive(t *testing.T) {
	a, last := &Agent{config: Config{Runtime: archivedLogs{}, Logs: archivedLogs{}}}, time.Unix(7, 0)
	var got swarm.LogLine
	read := a.logSources(swarm.LogQuery{Tasks: []swarm.TaskID{web}, Follow: true, After: map[swarm.TaskID]time.Time{web: last}})[0]
	if err := read(t.Context(), func(line swarm.LogLine) error { got = line; return nil }); err != nil || got.Task != web || !got.At.Equal(last) {
		t.Errorf("got %+v, %v; want the archive's lines of %s since %v", got, err, web, last)
	}
}
