package logsearch

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// nodeStreams has what each node sends. Other nodes fail.
type nodeStreams map[swarm.NodeID][]swarm.LogLine

func (s nodeStreams) Logs(_ context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) error {
	lines, ok := s[query.Node]
	if !ok {
		return errors.New("no route")
	}
	if query.Tail >= 0 {
		lines = lines[max(len(lines)-query.Tail, 0):]
	}
	for _, line := range lines {
		if err := emit(line); err != nil {
			return err
		}
	}
	return nil
}

func node(id swarm.NodeID, state swarm.NodeState, level int) swarm.Node {
	return swarm.Node{ID: id, State: state, Description: swarm.NodeDescription{Hostname: "host-" + string(id), Level: level}}
}

func line(second int64) swarm.LogLine {
	return swarm.LogLine{At: time.Unix(second, 0), Text: fmt.Append(nil, second)}
}

func gap(from, to int64) swarm.LogLine {
	return swarm.LogLine{Gap: &swarm.LogGap{Service: "shop/web", Reason: swarm.LogEvicted, From: time.Unix(from, 0), To: time.Unix(to, 0)}}
}

func run(t *testing.T, search Search, streams Streams) (output string) {
	t.Helper()
	search.Query.Stacks = []swarm.LogSelector{{Key: "shop"}}
	notices, err := search.Run(t.Context(), streams, func(line swarm.LogLine) error {
		output += string(line.Text) + " "
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, notice := range notices {
		output += "\n" + notice.Code + ": " + notice.Text
	}
	if search.ReachedNoTask(notices) {
		output += "\nfailed"
	}
	return output
}

func TestLinesOfAllNodesAreMergedAndWhatIsMissingIsNamed(t *testing.T) {
	search := Search{Query: swarm.LogQuery{Tail: -1}, Tasks: []swarm.Task{{ID: "shop/web.1.a", Node: "a"}}, Nodes: []swarm.Node{
		node("a", swarm.NodeReady, swarm.Level), node("b", swarm.NodeReady, swarm.Level), node("c", swarm.NodeDown, swarm.Level),
		node("d", swarm.NodeReady, swarm.Level), node("e", swarm.NodeReady, swarm.ConditionsLevel-1),
	}}
	streams := nodeStreams{"a": {line(70), line(73)}, "b": {line(71), line(72), line(74), gap(30, 60), gap(10, 20)}, "c": {line(1)}}
	want := `70 71 72 73 74 
evicted: lines of shop/web on host-b between 1970-01-01T00:00:10Z and 1970-01-01T00:01:00Z are gone: the node ran out of space for logs
unreachable: lines may be missing: host-c is down; its logs are unavailable until it returns
unreachable: lines may be missing: the logs on host-d could not be read: no route`
	if got := run(t, search, streams); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}

	search.Nodes[0].State = swarm.NodeDown
	if got := run(t, search, streams); !strings.HasPrefix(got, "71 72 74 ") || !strings.HasSuffix(got, "failed") {
		t.Errorf("without the node of the only task, got %q; want the other lines and a failure", got)
	}
	search.Tasks = append(search.Tasks, swarm.Task{ID: "shop/web.2.b", Node: "b"})
	if got := run(t, search, streams); !strings.Contains(got, "host-a is down") || strings.HasSuffix(got, "failed") {
		t.Errorf("without the node of one of two tasks, got %q; want a notice and no failure", got)
	}
}

func TestAnOlderNodeSendsAllLinesOfASearch(t *testing.T) {
	search := Search{
		Query: swarm.LogQuery{Tail: 1}, Tasks: []swarm.Task{{ID: "shop/web.1.a", Node: "a"}},
		Nodes: []swarm.Node{node("a", swarm.NodeReady, swarm.ConditionsLevel-1)},
	}
	streams := nodeStreams{"a": {line(1), line(2)}}
	if got := run(t, search, streams); got != "2 " {
		t.Errorf("got %q, want the last line and no notice", got)
	}
	search.Query.Grep = "1"
	if got := run(t, search, streams); !strings.HasPrefix(got, "1 2 \noutdated: lines may be missing: host-a runs an older version") {
		t.Errorf("got %q, want both lines and a notice", got)
	}
}

func TestATaskOnARemovedNodeDoesNotFailASearch(t *testing.T) {
	search := Search{
		Query: swarm.LogQuery{Tail: -1}, Tasks: []swarm.Task{{ID: "shop/web.1.a", Node: "a"}, {ID: "shop/web.1.b", Node: "b"}},
		Nodes: []swarm.Node{node("b", swarm.NodeReady, swarm.Level)},
	}
	want := "1 \nunreachable: lines may be missing: the logs of shop/web.1.a were on a node that has left the cluster"
	if got := run(t, search, nodeStreams{"b": {line(1)}}); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
