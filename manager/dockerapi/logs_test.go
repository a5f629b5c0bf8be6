package dockerapi

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
)

func TestFollowedLogsKeepTheirBytesAndOutlastTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const latin1 = `{"task":"shop/web.1.b","at":"2026-12-01T10:00:00Z","text":"?","raw":"/A==","partial":true}` + "\n"
		manager, requests := shopManager(t), 0
		manager().Control = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			switch requests++; requests {
			case 1:
				fmt.Fprint(w, latin1+`{"task":"sh`)
				panic(http.ErrAbortHandler)
			case 2:
				w.WriteHeader(http.StatusServiceUnavailable)
			default:
				fmt.Fprint(w, latin1+`{"task":"shop/web.1.b","at":"2026-12-01T10:00:00Z","text":"ber"}`+"\n"+
					`{"task":"shop/web.1.b","notice":"unreachable","stderr":true,"text":"w1 is down"}`+"\n")
			}
		})
		server := New(Config{Manager: manager, Standing: managerStanding})
		got := doRequest(server, http.MethodGet, "/services/shop_web/logs?stdout=1&stderr=1&follow=1", nil).Body.String()
		want := "\x01\x00\x00\x00\x00\x00\x00\x01\xfc" + "\x01\x00\x00\x00\x00\x00\x00\x04ber\n" +
			"\x02\x00\x00\x00\x00\x00\x00\x15gitswarm: w1 is down\n"
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
