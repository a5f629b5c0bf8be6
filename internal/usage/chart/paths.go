package chart

// StackPaths ranks the HTTP paths of a stack in a time range.
type StackPaths struct {
	Slowest     []PathUsage       `json:"slowest" doc:"at most 10, by their mean duration"`
	Failing     []PathUsage       `json:"failing" doc:"at most 10, by their number of errors"`
	Unavailable []UnavailableNode `json:"unavailable" doc:"nodes whose requests are not included"`
}

// PathUsage sums up the requests with one method and path.
type PathUsage struct {
	Service  string  `json:"service"`
	Path     string  `json:"path" doc:"method and path, with :id for numbers, UUIDs and hashes, such as GET /orders/:id"`
	Requests uint64  `json:"requests"`
	Errors   uint64  `json:"errors" doc:"5xx responses"`
	Mean     float64 `json:"mean" doc:"seconds"`
	Max      float64 `json:"max" doc:"seconds"`
}
