// Package typecheck checks the web UI's scripts with the TypeScript compiler, against declarations that
// it generates from the API's OpenAPI document. It also checks that each button sends the same request
// as its CLI command. Run it with make test-types. Nothing that it generates is committed or embedded.
package typecheck
