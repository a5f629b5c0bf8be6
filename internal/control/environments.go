package control

import "net/http"

// EnvironmentFilter is the query parameter that limits a response to one environment.
const EnvironmentFilter = "env"

// FiltersByEnvironment reports whether an operation accepts [EnvironmentFilter].
func FiltersByEnvironment(method, path string) bool {
	switch path {
	case "/v1/status", "/v1/stacks", "/v1/services", "/v1/tasks", "/v1/stats", "/v1/events", "/v1/wait", "/v1/logs",
		"/v1/previews", "/v1/sources", "/v1/variables", "/v1/keyspaces", "/v1/usage":
		return method == http.MethodGet
	}
	return false
}
