package router

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net/http"
	"testing"
)

func TestEachPartOfAnAnswerArrivesWhenItIsSent(t *testing.T) {
	for _, said := range []struct{ name, value string }{
		{"Content-Type", "text/event-stream"},
		{"Content-Length", "1000"},
		{"Content-Length", "1000000"},
	} {
		t.Run(said.name+" "+said.value, func(t *testing.T) { partsArrive(t, said.name, said.value) })
	}
}

func partsArrive(t *testing.T, field, value string) {
	var next chan string
	parts := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(field, value)
		_ = http.NewResponseController(w).Flush()
		for part := range next {
			_, _ = io.WriteString(w, part)
			_ = http.NewResponseController(w).Flush()
		}
	}
	eachProtocol(t, parts, nil, func(t *testing.T, _ *lab, c *http.Client, url string) {
		next = make(chan string)
		defer close(next)
		answer, err := c.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		lines := bufio.NewReader(answer.Body)
		for i := range 3 {
			part := fmt.Sprintf("data: %d\n", i)
			next <- part
			if got, err := lines.ReadString('\n'); err != nil || got != part {
				t.Fatalf("got %q, %v", got, err)
			}
		}
	})
}

// TestMoreLongAnswersThanLargeBuffersArriveWhole: each client reads once all have begun.
func TestMoreLongAnswersThanLargeBuffersArriveWhole(t *testing.T) {
	body, rest := letters(3*long), make(chan struct{})
	l := newLab(t)
	l.table.Certificates = []Certificate{certificate(t, host)}
	l.route(host, nil, replicaOf(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(len(body)))
		_ = http.NewResponseController(w).Flush()
		<-rest
		_, _ = w.Write(body)
	}))
	c := l.browser(false)
	var bodies []io.Reader
	for range mostLarge + 5 {
		answer, err := c.Get("https://" + host)
		if err != nil {
			close(rest)
			t.Fatal(err)
		}
		defer answer.Body.Close()
		bodies = append(bodies, answer.Body)
	}
	close(rest)
	for i, each := range bodies {
		if got, err := io.ReadAll(each); err != nil || !bytes.Equal(got, body) {
			t.Fatalf("answer %d has %d bytes, which differ: %v", i, len(got), err)
		}
	}
}
