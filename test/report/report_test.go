package main

import (
	"io"
	"testing"
)

func TestDurationExcludesTheTimeInAQueue(t *testing.T) {
	r := newReport(io.Discard, false)
	r.add([]byte(`{"Action":"attr","Package":"p","Test":"TestA","Key":"queued","Value":"1m0s"}`))
	r.add([]byte(`{"Action":"pass","Package":"p","Test":"TestA","Elapsed":62}`))
	if len(r.results) != 1 || r.results[0].Seconds != 2 {
		t.Errorf("results: %+v, want one test of 2 seconds", r.results)
	}
}
