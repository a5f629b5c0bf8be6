package api

import (
	"reflect"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestBuildSettingsAreChangedKeptOrReset(t *testing.T) {
	change, err := BuildSettingsChange{
		BuildCPUs: new("1.5"), BuildMemory: new("4GiB"), BuildTimeout: new(""), BuildAllow: &[]string{"10.1.2.3/16", "10.9.0.1"},
		BuildWriteRate: new("50m"),
	}.parse()
	got := change.Apply(swarm.BuildSettings{Timeout: time.Hour, Pids: 99})
	want := swarm.BuildSettings{NanoCPUs: 15e8, Memory: 4 << 30, Pids: 99, Allow: []string{"10.1.0.0/16", "10.9.0.1/32"}, WriteRate: 50 << 20}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	for i, bad := range []BuildSettingsChange{
		{BuildCPUs: new("NaN")}, {BuildCPUs: new("0")}, {BuildMemory: new("512")}, {BuildDisk: new("-1g")}, {BuildCache: new("9p")},
		{BuildPids: new("1")}, {BuildTimeout: new("10")}, {BuildAllow: &[]string{"fd00::/8"}}, {BuildAllow: &[]string{"169.254.0.0/16"}},
		{BuildWriteRate: new("50")},
	} {
		if _, err := bad.parse(); err == nil {
			t.Errorf("change %d was accepted", i)
		}
	}
}
