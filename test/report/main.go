// Command report turns the output of `go test -json` into a short report: a line per package, the
// output of failed tests, and a summary of what failed, what was skipped and why. It runs no tests,
// and its exit code does not say whether they passed.
package main

import (
	"bufio"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"time"
)

// progressInterval is the longest time without output.
const progressInterval = 30 * time.Second

func main() {
	verbose := flag.Bool("v", false, "also print the output of tests that pass")
	save := flag.String("save", "", "append the results to this `file` instead of printing a summary")
	summarize := flag.Bool("summary", false, "print the summary of saved results, which are read from standard input")
	flag.Parse()
	var err error
	if *summarize {
		var results []result
		results, err = readResults(os.Stdin)
		printSummary(os.Stdout, results)
	} else {
		err = follow(newReport(os.Stdout, *verbose), *save)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
		os.Exit(1)
	}
}

// follow reports the events on standard input as they arrive.
func follow(r *report, savePath string) error {
	signal.Ignore(os.Interrupt) // keep reading while interrupted tests clean up
	start := time.Now()
	progress := time.NewTicker(progressInterval)
	defer progress.Stop()
	go func() {
		for range progress.C {
			fmt.Fprintf(os.Stderr, "testing (%s)\n", time.Since(start).Round(time.Second))
		}
	}()
	for input := bufio.NewReader(os.Stdin); ; {
		line, err := input.ReadBytes('\n')
		r.add(line)
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
	}
	if savePath == "" {
		printSummary(os.Stdout, r.results)
		return nil
	}
	return appendResults(savePath, r.results)
}
