// Package guard decides whether a change endangers data. It takes values and returns risks, which need
// approval, and refusals. It neither reads the cluster's state nor knows what has been approved.
package guard
