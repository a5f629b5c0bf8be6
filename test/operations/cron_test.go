package operations

import (
	"slices"
	"strings"
	"time"
)

const (
	jobSuffix    = "-job"
	cronInterval = time.Minute
)

// cronJob renders the job that accompanies a service with the attribute cron.
func (w *world) cronJob(stack, name string, s service) string {
	return "  " + name + jobSuffix + ":\n" + yaml("    ", object{
		"image": w.image("app", "1"), "command": oneOffCommand,
		"environment": object{"SERVICE": stack + suffix + "/" + name + jobSuffix, "ROLE": "app", "LEVEL": s["level"]},
		"x-gitswarm":  object{"schedule": "@every " + cronInterval.String()},
	})
}

// checkCronJobs verifies that the jobs of a healthy cluster run, and only those of the deployed commit.
func (w *world) checkCronJobs() {
	began, services := time.Now(), w.git.services()
	jobs := slices.DeleteFunc(sortedKeys(services), func(name string) bool { return !services[name].has("cron") })
	if len(jobs) == 0 {
		return
	}
	for _, name := range jobs {
		ran := func() bool {
			runs := w.service(name + jobSuffix).Starts
			return runs != nil && runs.Last != nil && runs.Last.After(began) && runs.Result != "" && !runs.Failed
		}
		if w.applies("cron") && !w.eventually(ran) {
			w.fail("cron", "%s does not run: %+v", name+jobSuffix, w.service(name+jobSuffix).Starts)
		}
	}
	for _, run := range w.cluster.starts() {
		name, isJob := strings.CutSuffix(strings.Replace(run.service(), stagingSuffix, "", 1), jobSuffix)
		if isJob && w.hasSource(run.stack()) && w.applies("cron") && run.env["LEVEL"] != services[name]["level"] {
			w.fail("cron", "%s ran with level %s, which is not the deployed one", run.service(), run.env["LEVEL"])
		}
	}
}
