package outcomes

import (
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"
)

// visit is a request from one client. A # in the URL is replaced, so that it is never the same.
type visit struct {
	client byte
	url    string
	status int
}

func TestOnlyFailuresOfTheServiceCount(t *testing.T) {
	home, cart := visit{1, "/", 200}, visit{1, "/cart", 200}
	for name, c := range map[string]struct {
		phases            [][]visit // each is repeated 20 times
		percent, repeated int
	}{
		"a URL that has worked":             {phases: [][]visit{{cart}, {{1, "/cart", 500}}}, percent: 100},
		"the same, while others work":       {phases: [][]visit{{cart, home}, {{1, "/cart", 500}, home}}, percent: 50, repeated: 20},
		"a URL that has never worked":       {phases: [][]visit{{home}, {{1, "/broken", 500}}}},
		"a root that has never worked":      {phases: [][]visit{{{1, "/", 500}}}, percent: 100},
		"the root of an API":                {phases: [][]visit{{cart}, {{2, "/", 500}}}},
		"two scanners":                      {phases: [][]visit{{home, {2, "/a#", 500}, {3, "/?id=#", 500}}}},
		"one client fails where others not": {phases: [][]visit{{home, {2, "/", 500}}}},
		"many clients on new URLs":          {phases: [][]visit{{{1, "/a#", 500}, {2, "/b#", 500}, {3, "/c#", 500}}}, percent: 100},
		"an outage that is over":            {phases: [][]visit{{home}, {{1, "/", 502}}, {home}}},
	} {
		var r Recorder
		start := time.Unix(1e9, 0)
		for _, phase := range c.phases {
			for i := range 20 {
				for _, v := range phase {
					url := strings.ReplaceAll(v.url, "#", strconv.Itoa(i))
					r.Add(Request{Start: start, Client: netip.AddrFrom4([4]byte{192, 0, 2, v.client}), URL: url, Status: v.status}, nil)
				}
			}
		}
		got := r.Summarize(start)
		if 100*got.Counts.Failed/got.Counts.Requests != c.percent || got.Repeated != c.repeated {
			t.Errorf("%s: got %+v, want %d%% and %d repeated", name, got, c.percent, c.repeated)
		}
		if later := r.Summarize(start.Add(time.Second)); later.Counts.Requests != 0 {
			t.Errorf("%s: earlier requests were counted", name)
		}
	}
}

func TestOneClientHasALimitedShareOfTheSample(t *testing.T) {
	var r Recorder
	wanted := 0
	for i := range 3000 {
		client := netip.AddrFrom16([16]byte{0: 0x20, 1: 1, 15: byte(i)})
		slowness := int64(i % 2 * 5000)
		if r.Wants(client, time.UnixMilli(1e12+int64(i)-slowness)) {
			wanted++
		}
	}
	if wanted != 3*maxPerSecond {
		t.Errorf("sampled %d requests in three seconds, want %d", wanted, 3*maxPerSecond)
	}
}
