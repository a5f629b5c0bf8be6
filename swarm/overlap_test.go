package swarm

import "testing"

func TestSingleWriterUpdatesStopFirst(t *testing.T) {
	volume := Mount{Kind: MountVolume, Source: "data", Target: "/data"}
	read := volume
	read.ReadOnly = true
	bySlot := TaskSpec{Mounts: []Mount{{Kind: MountVolume, Source: "data", Subpath: "data-{{.Task.Slot}}", Target: "/data"}}}
	bind := func(source, target string) Mount { return Mount{Kind: MountBind, Source: source, Target: target} }
	for name, c := range map[string]struct {
		service Service
		want    Order
	}{
		"one replica with a volume": {Service{Mode: Replicated, Replicas: 1}, StopFirst},
		"replica count unset":       {Service{Mode: Replicated}, StopFirst},
		"multiple replicas":         {Service{Mode: Replicated, Replicas: 2}, StartFirst},
		"a directory for each slot": {Service{Mode: Replicated, Replicas: 2, Task: bySlot}, StopFirst},
		"the same, with overlap":    {Service{Mode: Replicated, Replicas: 2, Task: bySlot, Overlap: true}, StartFirst},
		"global service":            {Service{Mode: Global}, StartFirst},
		"overlap allowed":           {Service{Mode: Replicated, Replicas: 1, Overlap: true}, StartFirst},
		"read-only volume":          {Service{Task: TaskSpec{Mounts: []Mount{read}}}, StartFirst},
		"second volume is writable": {Service{Task: TaskSpec{Mounts: []Mount{read, volume}}}, StopFirst},
		"host directory":            {Service{Task: TaskSpec{Mounts: []Mount{bind("/srv/db", "/var/lib/db")}}}, StopFirst},
		"host socket":               {Service{Task: TaskSpec{Mounts: []Mount{bind("/var/run/docker.sock", "/var/run/docker.sock")}}}, StartFirst},
		"host file":                 {Service{Task: TaskSpec{Mounts: []Mount{bind("/srv/nginx.conf", "/etc/nginx/nginx.conf")}}}, StartFirst},
		"host time zone":            {Service{Task: TaskSpec{Mounts: []Mount{bind("/etc/localtime", "/etc/localtime")}}}, StartFirst},
		"memory":                    {Service{Task: TaskSpec{Mounts: []Mount{{Kind: MountTmpfs, Target: "/tmp"}}}}, StartFirst},
		"network share":             {Service{Task: TaskSpec{Mounts: []Mount{{Kind: MountFilesystem, Filesystem: "nfs", Source: "nas:/x", Target: "/x"}}}}, StartFirst},
	} {
		if c.service.Task.Mounts == nil {
			c.service.Task.Mounts = []Mount{volume}
		}
		if got := c.service.OrderOf(RolloutPolicy{Order: StartFirst}); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
		if got := c.service.OrderOf(RolloutPolicy{Order: StopFirst}); got != StopFirst {
			t.Errorf("%s: got %s with a stop-first policy", name, got)
		}
	}
}

func TestWritableHostPathsUpdateStopFirstByDefault(t *testing.T) {
	for _, c := range []struct {
		source, target string
		want           Order
	}{
		{"/srv/social.example.org", "/data", StopFirst},
		{"/srv/n8n", "/home/node/.n8n", StopFirst},
		{"/srv/app.sock", "/app.sock", StartFirst},
		{"/etc/localtime", "/etc/localtime", StartFirst},
	} {
		mounts := []Mount{{Kind: MountBind, Source: c.source, Target: c.target}}
		service := Service{Replicas: 1, Ports: []Port{{Target: 80}}, Task: TaskSpec{Mounts: mounts}}
		if got := service.OrderOf(RolloutPolicy{Order: AutoOrder}); got != c.want {
			t.Errorf("%s:%s is updated %s, want %s", c.source, c.target, got, c.want)
		}
	}
}
