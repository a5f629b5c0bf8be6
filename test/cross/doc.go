// Package cross type-checks the binaries for the other platforms that releases support. That takes
// seconds, whereas compiling them takes minutes. It links nothing; `make cross` does.
package cross
