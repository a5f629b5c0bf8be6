package e2e

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
)

// A serviceModel is a service of a randomly generated stack.
type serviceModel struct {
	name           string
	version        string // reported by the application
	replicas       int
	port           int    // published port, or 0
	after          string // service that it depends on
	order          string // update order
	onFail         string // pause, continue or rollback; or a max_failure_ratio such as "0.4"
	hasHealthCheck bool
	fails          bool   // the process exits with an error immediately
	round          uint32 // makes each commit's content unique, since failed content is not retried
}

// isJob reports whether the service's containers run to completion.
func (p serviceModel) isJob() bool { return p.name == "migrate" || p.name == "once" }

// scales reports whether the service's replica count can vary.
func (p serviceModel) scales() bool { return p.name == "web" || p.name == "worker" }

func (p serviceModel) String() string {
	text := fmt.Sprintf("%s %s×%d", p.name, p.version, p.replicas)
	if p.fails {
		text += " fails: " + p.onFail
	}
	return text
}

// failureOutcomes returns the possible outcomes of a commit in which p fails.
func (p serviceModel) failureOutcomes() []string {
	switch p.onFail {
	case "pause":
		return []string{"paused"}
	case "continue":
		return []string{"failed", "down"}
	}
	return []string{"rolled-back"}
}

// serviceNames lists all services that a generated stack can have.
var serviceNames = []string{"web", "worker", "agent", "files", "migrate", "once"}

// randomServices generates the services of a stack. It always includes web, which publishes port.
func randomServices(rng *rand.Rand, port int) (parts []serviceModel) {
	pick := func(of ...string) string { return of[rng.IntN(len(of))] }
	for _, name := range serviceNames {
		p := serviceModel{
			name: name, version: pick("v1", "v2", "v3"), replicas: 1, hasHealthCheck: rng.IntN(2) == 0,
			order: pick("stop-first", "start-first"), onFail: pick("rollback", "rollback", "pause", "continue", "0.4"),
		}
		switch name {
		case "web":
			p.port, p.replicas, p.after = port, 1+rng.IntN(3), pick("", "migrate")
		case "worker":
			p.replicas = rng.IntN(3)
		case "migrate":
			p.after = pick("", "files")
		}
		if name == "web" || rng.IntN(5) < 3 {
			parts = append(parts, p)
		}
	}
	for i, p := range parts {
		if !slices.ContainsFunc(parts, func(other serviceModel) bool { return other.name == p.after }) {
			parts[i].after = ""
		}
	}
	return parts
}

// mutateServices returns the services of the next commit, with new versions and replica counts. If
// fails is set, one service exits at startup.
func mutateServices(rng *rand.Rand, parts []serviceModel, fails bool) []serviceModel {
	next := slices.Clone(parts)
	forced := rng.IntN(len(next))
	for fails && next[forced].replicas == 0 { // a service without replicas cannot fail
		forced = rng.IntN(len(next))
	}
	for i := range next {
		p := &next[i]
		if p.fails = fails && i == forced; i == forced {
			p.round = rng.Uint32()
		} else if rng.IntN(3) > 0 {
			continue
		}
		p.version = map[string]string{"v1": "v2", "v2": "v3", "v3": "v1"}[p.version]
		if p.scales() && i != forced {
			p.replicas = rng.IntN(4)
		}
	}
	return next
}

// composeOf returns the Compose file for parts, or "" if there are none.
func composeOf(parts []serviceModel) string {
	if len(parts) == 0 {
		return ""
	}
	services, volumes := jsonObject{}, jsonObject{}
	for _, p := range parts {
		services[p.name] = p.compose()
		if p.name == "files" {
			volumes["files"] = nil
		}
	}
	text, err := json.MarshalIndent(jsonObject{"services": services, "volumes": volumes}, "", "  ")
	if err != nil {
		panic(err) // strings and numbers always marshal
	}
	return string(text) + "\n"
}

type jsonObject = map[string]any

func (p serviceModel) compose() jsonObject {
	update := jsonObject{"monitor": "1s", "order": p.order, "failure_action": p.onFail}
	restart := jsonObject{"delay": "500ms"}
	rollback := jsonObject{"monitor": "300ms"}
	deploy := jsonObject{"replicas": p.replicas, "update_config": update, "rollback_config": rollback, "restart_policy": restart}
	service := jsonObject{"image": "REGISTRY/app:" + p.version, "stop_grace_period": "2s", "deploy": deploy, "environment": jsonObject{"ROUND": p.round}}

	if p.onFail == "0.4" {
		update["failure_action"], update["max_failure_ratio"] = "rollback", 0.4
	}
	if p.onFail == "continue" {
		restart["max_attempts"] = 1 // otherwise a wait lasts as long as the service keeps failing
	}
	if p.port != 0 {
		service["ports"] = []string{fmt.Sprintf("%d:8080", p.port)}
	}
	if p.after != "" {
		condition := map[string]string{"migrate": "service_completed_successfully", "files": "service_healthy"}[p.after]
		service["depends_on"] = jsonObject{p.after: jsonObject{"condition": condition}}
	}
	if p.hasHealthCheck && !p.isJob() {
		update["monitor"] = "300ms" // a failing container never passes its first check
		service["healthcheck"] = jsonObject{"test": []string{"CMD", "/app", "health"}, "interval": "5s", "start_period": "20s", "start_interval": "300ms"}
	}
	if p.fails && !p.isJob() {
		update["monitor"] = untilItFails
		restart["max_attempts"] = 1 // otherwise a new service is restarted for almost a minute
		service["image"] = "REGISTRY/app:exits-at-once"
	}

	switch p.name {
	case "agent":
		deploy["mode"] = "global"
		delete(deploy, "replicas")
	case "files":
		service["volumes"] = []string{"files:/files"}
	case "migrate":
		deploy["mode"], service["x-gitswarm"] = "replicated-job", jsonObject{"reversible": true}
	}
	if p.isJob() {
		service["command"], restart["condition"], restart["max_attempts"] = []string{"sleep", "100ms"}, "on-failure", 1
		if p.fails {
			service["command"] = []string{"exit", "4"}
		}
	}
	return service
}
