package page

import (
	"bufio"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/status"
)

func cluster(stacks ...string) Contents {
	shown := Contents{Tasks: []status.Task{{ID: "shop/web.1.a", Service: "shop/web", Slot: 1, State: "healthy", Desired: "run"}}}
	for _, text := range stacks {
		name, revision, _ := strings.Cut(text, "@")
		shown.Status.Stacks = append(shown.Status.Stacks, status.Stack{Name: name, Revision: revision})
	}
	return shown
}

func TestOnlyWhatChangedIsSent(t *testing.T) {
	f := &feed{gone: map[string]uint64{}}
	f.take(cluster("shop@1", "wiki@1").parts())
	all, first := f.after(0)
	if !all.All || len(all.Set) != 4 {
		t.Fatalf("a new page gets %v", slices.Sorted(maps.Keys(all.Set)))
	}
	f.take(cluster("shop@1", "wiki@1").parts())
	if news, version := f.after(first); version != first || len(news.Set)+len(news.Gone) > 0 {
		t.Errorf("nothing changed, and %+v is sent", news)
	}
	f.take(cluster("shop@2").parts())
	news, second := f.after(first)
	if news.All || len(news.Set) != 1 || news.Set["stack/shop"] == nil || !slices.Equal(news.Gone, []string{"stack/wiki"}) {
		t.Errorf("shop changed and wiki went, and %+v is sent", news)
	}
	f.take(cluster("shop@2", "wiki@3").parts())
	if news, _ := f.after(first); len(news.Gone) > 0 || len(news.Set) != 2 {
		t.Errorf("wiki is there again, and %+v is sent to who missed both changes", news)
	}
	if news, _ := f.after(second + 10); !news.All {
		t.Error("a version that never was is no reason to leave anything out")
	}
}

func TestTasksAreSentInGroupsWithoutTheirIDs(t *testing.T) {
	shown := Contents{Tasks: []status.Task{
		{ID: "shop/web.2.b", Service: "shop/web", Slot: 2, Hostname: "w2", State: "starting", Desired: "run"},
		{ID: "shop/web.1.a", Service: "shop/web", Slot: 1, Hostname: "w1", State: "healthy", Desired: "run"},
		{ID: "shop/web.50.c", Service: "shop/web", Slot: 50, Hostname: "w1", State: "healthy", Desired: "run"},
	}}
	f := &feed{gone: map[string]uint64{}}
	f.take(shown.parts())
	all, first := f.after(0)
	if got := string(all.Set["tasks/shop/web/0"]); got != `[{"slot":1,"node":"w1"},{"slot":2,"node":"w2","state":"starting"}]` {
		t.Errorf("the first group is %s", got)
	}

	slices.Reverse(shown.Tasks)
	shown.Tasks[0].ID = "shop/web.50.d"
	f.take(shown.parts())
	if news, _ := f.after(first); len(news.Set) != 1 || news.Set["tasks/shop/web/1"] == nil {
		t.Errorf("one task was replaced by one that looks the same, and %s is sent", news.Set)
	}
}

// stream is an open page.
type stream struct {
	lines *bufio.Scanner
	id    string
	leave context.CancelFunc
}

func open(t *testing.T, url, last string) *stream {
	ctx, leave := context.WithCancel(t.Context())
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Last-Event-ID", last)
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { leave(); answer.Body.Close() })
	return &stream{lines: bufio.NewScanner(answer.Body), leave: leave}
}

// next reads up to the next change. Messages that only say that the manager is there have none.
func (s *stream) next(t *testing.T) (news change) {
	for s.lines.Scan() {
		if id, is := strings.CutPrefix(s.lines.Text(), "id: "); is {
			s.id = id
		}
		data, is := strings.CutPrefix(s.lines.Text(), "data: ")
		if !is || s.id == "" {
			continue
		}
		news = change{}
		if err := json.Unmarshal([]byte(data), &news); err != nil {
			t.Fatal(err)
		}
		if news.All || len(news.Set)+len(news.Gone) > 0 {
			return news
		}
	}
	t.Fatalf("the stream ended: %v", s.lines.Err())
	return news
}

func TestAPageThatWasAwayGetsWhatItMissed(t *testing.T) {
	changed, now := make(chan struct{}), make(chan Contents, 1)
	current := cluster("shop@1", "wiki@1")
	live := &Live{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		live.Serve(w, r, View{
			Viewer: Viewer{Name: "ana", Role: "viewer"},
			Read: func() Contents {
				select {
				case current = <-now:
				default:
				}
				return current
			},
			Changes: func() <-chan struct{} { return changed },
		})
	}))
	t.Cleanup(server.Close)

	page := open(t, server.URL, "")
	if news := page.next(t); !news.All || len(news.Set) != 4 {
		t.Fatalf("a new page gets %+v", news)
	}
	now <- cluster("shop@2", "wiki@1")
	changed <- struct{}{}
	if news := page.next(t); news.All || len(news.Set) != 1 {
		t.Errorf("a change is %+v", news)
	}
	last := page.id
	page.leave()

	now <- cluster("shop@2", "wiki@2")
	if news := open(t, server.URL, last).next(t); news.All || len(news.Set) != 1 || news.Set["stack/wiki"] == nil {
		t.Errorf("a page that comes back gets %+v", news)
	}
	if news := open(t, server.URL+"?after="+last, "").next(t); news.All || len(news.Set) != 1 || news.Set["stack/wiki"] == nil {
		t.Errorf("a page that is looked at again gets %+v", news)
	}
	if news := open(t, server.URL, "another."+last).next(t); !news.All {
		t.Errorf("a page that comes from another manager gets %+v", news)
	}
	if live.feedOf(Viewer{Source: "apps"}).name == live.feedOf(Viewer{}).name {
		t.Error("what somebody saw of the cluster is left out for who then logs in and sees one source")
	}
}
