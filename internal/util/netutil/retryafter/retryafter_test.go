package retryafter

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

type answers func(*http.Request) *http.Response

func (a answers) RoundTrip(r *http.Request) (*http.Response, error) { return a(r), nil }

func answer(code int, retryAfter string) *http.Response {
	return &http.Response{StatusCode: code, Header: http.Header{"Retry-After": {retryAfter}}, Body: http.NoBody}
}

func get(t *testing.T, through http.RoundTripper, url string) error {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	_, err = through.RoundTrip(request)
	return err
}

func TestABusyHostIsLeftAloneForAsLongAsItAsks(t *testing.T) {
	for name, header := range map[string]func() string{
		"seconds": func() string { return "120" },
		"a date":  func() string { return time.Now().Add(2 * time.Minute).UTC().Format(http.TimeFormat) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				visits := 0
				transport := &Transport{Inner: answers(func(r *http.Request) *http.Response {
					if visits++; r.URL.Host == "busy" && visits == 1 {
						return answer(http.StatusTooManyRequests, header())
					}
					return answer(http.StatusOK, "")
				})}
				if err := get(t, transport, "https://busy/v2/"); err != nil {
					t.Fatal(err)
				}
				var busy *BusyError
				if err := get(t, transport, "https://busy/v2/"); !errors.As(err, &busy) || visits != 1 {
					t.Errorf("asked %d times, %v", visits, err)
				}
				if err := get(t, transport, "https://other/v2/"); err != nil {
					t.Errorf("another host: %v", err)
				}
				time.Sleep(2 * time.Minute) // of virtual time
				if err := get(t, transport, "https://busy/v2/"); err != nil || visits != 3 {
					t.Errorf("after the time: asked %d times, %v", visits, err)
				}
			})
		})
	}
}

func TestTransportsOfOneMachineLeaveAHostAloneTogether(t *testing.T) {
	var hosts Hosts
	first := &Transport{Hosts: &hosts, Inner: answers(func(*http.Request) *http.Response { return answer(http.StatusForbidden, "60") })}
	if err := get(t, first, "https://busy/"); err != nil {
		t.Fatal(err)
	}
	second := &Transport{Hosts: &hosts, Inner: answers(func(*http.Request) *http.Response { t.Error("it was asked"); return answer(http.StatusOK, "") })}
	if err := get(t, second, "https://busy/"); !errors.As(err, new(*BusyError)) {
		t.Error(err)
	}
}

func TestAShortWaitIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		transport := &Transport{Inner: answers(func(*http.Request) *http.Response {
			if time.Since(began) < 3*time.Second {
				return answer(http.StatusServiceUnavailable, "3")
			}
			return answer(http.StatusOK, "")
		})}
		for range 2 {
			if err := get(t, transport, "https://host/"); err != nil {
				t.Fatal(err)
			}
		}
		if waited := time.Since(began); waited != 3*time.Second {
			t.Errorf("waited %s", waited)
		}
	})
}

func TestParseAcceptsSecondsAndDates(t *testing.T) {
	now := time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)
	for header, want := range map[string]time.Duration{
		"0": 0, "2": 2 * time.Second, "-5": -5 * time.Second, "Tue, 01 Jan 2030 00:01:00 GMT": time.Minute,
	} {
		if got, ok := Parse(header, now); !ok || got != want {
			t.Errorf("%q: got %s, %v; want %s", header, got, ok, want)
		}
	}
	for _, header := range []string{"", "soon", "99999999999999999999"} {
		if got, ok := Parse(header, now); ok {
			t.Errorf("%q: got %s, want it rejected", header, got)
		}
	}
}

func TestHostIsBlockedForAtMostAnHour(t *testing.T) {
	now := time.Now()
	for _, header := range []string{"9999999", "9999999999", "Fri, 31 Dec 9999 00:00:00 GMT"} {
		var hosts Hosts
		hosts.note("example.com", header, now)
		if got := hosts.busy("example.com").Sub(now); got != time.Hour {
			t.Errorf("%q: blocked for %s, want an hour", header, got)
		}
	}
}
