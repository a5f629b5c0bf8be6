package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
)

// The outcomes of a test, as go test names them.
const (
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
)

// A result is the outcome of a test, or of a whole package if Test is empty.
type result struct {
	Outcome, Package string
	Test, Reason     string   `json:",omitempty"`
	Messages         []string `json:",omitempty"` // of a failed test
	Seconds          float64
}

func appendResults(path string, results []result) error {
	var lines bytes.Buffer
	for _, r := range results {
		if err := json.NewEncoder(&lines).Encode(r); err != nil {
			return err
		}
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(lines.Bytes()) // one write, because other runs append to the file too
	return errors.Join(err, file.Close())
}

func readResults(input io.Reader) (results []result, err error) {
	for decoder := json.NewDecoder(input); decoder.More(); {
		var r result
		if err := decoder.Decode(&r); err != nil {
			return results, fmt.Errorf("read results: %w", err)
		}
		results = append(results, r)
	}
	return results, nil
}

// printSummary lists the skipped tests by reason and package, then the failed tests and the totals.
func printSummary(out io.Writer, results []result) {
	byOutcome := groupBy(results, func(r result) string { return r.Outcome })
	byReason := groupBy(byOutcome[skipped], func(r result) string { return r.Reason })
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		fmt.Fprintf(out, "\nSkipped: %s\n", reason)
		byPackage := groupBy(byReason[reason], func(r result) string { return r.Package })
		for _, name := range slices.Sorted(maps.Keys(byPackage)) {
			fmt.Fprintf(out, "  %s: %s\n", name, describe(byPackage[name]))
		}
	}
	if len(byOutcome[failed]) > 0 {
		fmt.Fprintln(out, "\nFailed:")
	}
	for _, r := range byOutcome[failed] {
		fmt.Fprintf(out, "  %s\n", strings.TrimSuffix(r.Package+": "+r.Test, ": "))
		for _, message := range r.Messages {
			fmt.Fprintf(out, "    %s\n", message)
		}
	}
	fmt.Fprintf(out, "\n%d passed, %d failed, %d skipped\n", len(byOutcome[passed]), len(byOutcome[failed]), len(byOutcome[skipped]))
}

// describe names the skipped tests of one package.
func describe(tests []result) string {
	switch {
	case tests[0].Test == "":
		return "all tests"
	case len(tests) == 1:
		return tests[0].Test
	}
	return fmt.Sprintf("%d tests", len(tests))
}

func groupBy(results []result, key func(result) string) map[string][]result {
	groups := map[string][]result{}
	for _, r := range results {
		groups[key(r)] = append(groups[key(r)], r)
	}
	return groups
}
