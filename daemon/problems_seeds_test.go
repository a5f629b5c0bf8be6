package daemon

import "github.com/gitswarm/gitswarm/swarm"

func init() {
	problemScenarios["mask-failed"] = problemScenario{maskWith("line 3 failed"), maskWith("")}
}

func maskWith(problem string) func(*problemCluster) {
	return func(c *problemCluster) {
		freshBackup(c)
		c.stack().Drills = map[swarm.VolumeID]swarm.DrillHistory{"shop/data": {SeedProblem: problem}}
	}
}
