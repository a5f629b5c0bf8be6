package status

// Outcome is how a wait ended; Code is the exit code of `status --wait`.
type Outcome struct {
	Code int    `json:"code"`
	Word string `json:"word"`
	Text string `json:"text"`
}

// The exit codes of `status --wait`.
const (
	CodeHealthy    = 0
	CodeError      = 1 // usage, or the daemon could not be reached
	CodeFailed     = 2 // failed or rolled back
	CodeTimeout    = 3
	CodeRefused    = 4
	CodeSuperseded = 5
	CodeHeld       = 6 // for an approval, a window or a resume
)

// worse orders exit codes: a failure hides a refusal, that one a hold, that
// one a newer commit.
func worse(a, b int) bool {
	order := map[int]int{
		CodeHealthy: 0, CodeSuperseded: 1, CodeHeld: 2, CodeTimeout: 3, CodeRefused: 4, CodeFailed: 5, CodeError: 6,
	}
	return order[a] > order[b]
}

// TimedOut is the outcome of a wait that took too long: a failure that is
// known already counts more.
func TimedOut(known Outcome, pending []string) Outcome {
	if known.Code == CodeFailed || known.Code == CodeRefused {
		return known
	}
	return Outcome{CodeTimeout, "timed out", FirstFew(pending)}
}
