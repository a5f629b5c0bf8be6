package swarm

import "testing"

func TestOnlyAServiceThatKnowsNoDatabaseProvidesFiles(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(job, web *Service)
		want bool
	}{
		"it migrates a file that the application writes": {edit: func(_, _ *Service) {}},
		"the application only reads":                     {func(_, web *Service) { web.Task.Mounts[0].ReadOnly = true }, true},
		"it copies":                                      {func(job, _ *Service) { job.Task.Command = []string{"sh", "-c", "cp -r /dist/. /out"} }, true},
		"it has no volume":                               {edit: func(job, _ *Service) { job.Task.Mounts = nil }},
		"it depends on a service": {edit: func(job, web *Service) {
			job.DependsOn, web.Task.Mounts[0].ReadOnly = []Dependency{{Service: "db"}}, true
		}},
		"it has variables": {edit: func(job, web *Service) {
			job.Task.Env, web.Task.Mounts[0].ReadOnly = map[string]string{"DATABASE_URL": "postgres://db"}, true
		}},
	} {
		mounts := func() TaskSpec {
			return TaskSpec{Mounts: []Mount{{Kind: MountVolume, Source: "files", Target: "/out"}}}
		}
		stack := Stack{Services: []Service{{Name: "job", Task: mounts()}, {Name: "web", Task: mounts()}}}
		c.edit(&stack.Services[0], &stack.Services[1])
		if got := stack.ProvidesFiles("job"); got != c.want {
			t.Errorf("%s: ProvidesFiles = %t", name, got)
		}
	}
}
